//! The commands that concern a single rollup.

use alloy_primitives::Address;
use ollin_guard::{Duty, GuardCommand, GuardReply};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use super::ReplicatedState;
use super::command::{Command, StateMachineReply};
use super::holder::{HoldRequest, HolderToken, LoginName};
use super::rollup::RollupParameters;
use super::rollup_state::RollupKey;

/// A command for one rollup, with the meaning of the [`Command`] or [`GuardCommand`] of the same name. Closings and changes to
/// attesters are absent on purpose, because each must cover all rollups (safety rule R31).
///
/// The position of a variant is part of the log's format, so append new variants and never reorder them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RollupCommand {
    Hold(HoldRequest, Option<LoginName>),
    GiveBack { duty: Duty, token: HolderToken },
    Update { duty: Duty, root: SigningRoot, signature: Signature },
    RecordSignature { duty: Duty, root: SigningRoot, signature: Signature },
    RaiseWatermark { slot: Slot },
    DropPayloads { slot: Slot },
    RecordRollup(RollupParameters),
}

impl RollupCommand {
    /// Returns the command for the log. Only the commands for a later rollup name their rollup.
    pub(crate) fn on(self, key: RollupKey) -> Command {
        if let RollupKey::Later(rollup) = key {
            return Command::OnRollup { rollup, command: self };
        }
        match self {
            Self::Hold(hold, None) => Command::Hold(hold),
            Self::Hold(hold, Some(login)) => Command::HoldWithLogin(hold, login),
            Self::GiveBack { duty, token } => Command::GiveBack { duty, token },
            Self::Update { duty, root, signature } => Command::Update { duty, root, signature },
            Self::RecordSignature { duty, root, signature } => Command::RecordSignature { duty, root, signature },
            Self::RaiseWatermark { slot } => Command::Guard(GuardCommand::RaiseWatermark { slot }),
            Self::DropPayloads { slot } => Command::Guard(GuardCommand::DropPayloads { slot }),
            Self::RecordRollup(parameters) => Command::RecordRollup(parameters),
        }
    }
}

impl ReplicatedState {
    pub(super) fn execute_on_rollup(&mut self, rollup: Address, command: &RollupCommand, index: u64) -> StateMachineReply {
        let key = RollupKey::Later(rollup);
        match command {
            RollupCommand::Hold(hold, None) => return StateMachineReply::Held(self.hold(key, hold, index)),
            RollupCommand::Hold(hold, Some(login)) => {
                return StateMachineReply::Held(self.hold(key, &hold.clone().with_login(login.clone()), index));
            }
            &RollupCommand::RaiseWatermark { slot } => {
                return StateMachineReply::Guard(self.apply_to_rollup(key, &GuardCommand::RaiseWatermark { slot }, index));
            }
            &RollupCommand::DropPayloads { slot } => {
                return StateMachineReply::Guard(self.apply_to_rollup(key, &GuardCommand::DropPayloads { slot }, index));
            }
            RollupCommand::GiveBack { duty, token } => self.change_rollup(key, |rollup| rollup.holders.give_back(duty, token)),
            RollupCommand::Update { duty, root, signature } => {
                self.change_rollup(key, |rollup| rollup.update(duty, root, signature))
            }
            RollupCommand::RecordSignature { duty, root, signature } => {
                self.change_rollup(key, |rollup| rollup.record_signature(duty, root, signature));
            }
            RollupCommand::RecordRollup(parameters) => self.record_parameters(key, parameters),
        }
        StateMachineReply::Guard(GuardReply::Done)
    }
}
