//! Gives each refusal of the signing log its code.

use ollin_consensus::{DrainRefusal, DropInRefusal, MemberRefusal, RollupRefusal, UpgradeRefusal, VotePolicyRefusal};
use ollin_schema::RefusalCode;

pub(crate) fn of_member_change(refusal: &MemberRefusal) -> RefusalCode {
    match refusal {
        MemberRefusal::Sealed => RefusalCode::Sealed,
        MemberRefusal::UnderWay => RefusalCode::UnderWay,
        MemberRefusal::Unknown { .. } => RefusalCode::UnknownReplica,
        MemberRefusal::Exists { .. } => RefusalCode::Exists,
        MemberRefusal::Shared { .. } => RefusalCode::Shared,
        MemberRefusal::Address { .. } => RefusalCode::Address,
        MemberRefusal::Voter { .. } => RefusalCode::Voter,
        MemberRefusal::Learner { .. } => RefusalCode::Learner,
        MemberRefusal::Renewed { .. } => RefusalCode::Renewed,
        MemberRefusal::Alive { .. } => RefusalCode::Alive,
        MemberRefusal::Recent { .. } => RefusalCode::Recent,
        MemberRefusal::Recovering { .. } => RefusalCode::Recovering,
        MemberRefusal::InDoubt { .. } => RefusalCode::InDoubt,
        MemberRefusal::Lags { .. } => RefusalCode::Lags,
        MemberRefusal::QuorumLost { .. } => RefusalCode::QuorumLost,
        MemberRefusal::LastVoter { .. } => RefusalCode::LastVoter,
        MemberRefusal::Witnesses { .. } => RefusalCode::Witnesses,
        MemberRefusal::FromWitness { .. } => RefusalCode::Witness,
        MemberRefusal::Leads { .. } => RefusalCode::Leads,
        MemberRefusal::Itself { .. } => RefusalCode::Itself,
        MemberRefusal::NotThere { .. } => RefusalCode::NotThere,
        MemberRefusal::RunsTwice { .. } => RefusalCode::RunsTwice,
    }
}

pub(crate) fn of_upgrade(refusal: &UpgradeRefusal) -> RefusalCode {
    match refusal {
        UpgradeRefusal::Sealed | UpgradeRefusal::NoMembers { .. } => RefusalCode::Sealed,
        UpgradeRefusal::UnderWay => RefusalCode::UnderWay,
        UpgradeRefusal::Unsupported { .. } => RefusalCode::Unsupported,
        UpgradeRefusal::Unheard { .. } => RefusalCode::Unheard,
        UpgradeRefusal::FromWitness { .. } => RefusalCode::Witness,
    }
}

pub(crate) fn of_rollup(refusal: &RollupRefusal) -> RefusalCode {
    match refusal {
        RollupRefusal::Rules { .. } => RefusalCode::Rules,
        RollupRefusal::Sealed => RefusalCode::Sealed,
        RollupRefusal::Family | RollupRefusal::Circuits { .. } => RefusalCode::Family,
        RollupRefusal::NoSchedule => RefusalCode::NoSchedule,
        RollupRefusal::Served { .. } => RefusalCode::Served,
        RollupRefusal::TooMany => RefusalCode::TooMany,
        RollupRefusal::NoAttesters => RefusalCode::NoAttesters,
    }
}

pub(crate) fn of_drain(refusal: &DrainRefusal) -> RefusalCode {
    match refusal {
        DrainRefusal::Rules { .. } => RefusalCode::Rules,
        DrainRefusal::TooMany => RefusalCode::TooMany,
    }
}

pub(crate) fn of_drop_in(refusal: &DropInRefusal) -> RefusalCode {
    match refusal {
        DropInRefusal::Rules { .. } => RefusalCode::Rules,
        DropInRefusal::NoFamily => RefusalCode::NoFamily,
        DropInRefusal::OtherFamily { .. } => RefusalCode::OtherFamily,
    }
}

pub(crate) fn of_vote_policy(refusal: &VotePolicyRefusal) -> RefusalCode {
    match refusal {
        VotePolicyRefusal::Rules { .. } => RefusalCode::Rules,
        VotePolicyRefusal::TooManyValidators { .. } => RefusalCode::Malformed,
    }
}
