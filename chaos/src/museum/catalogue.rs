//! The list of all planted faults, each with the rule that it breaks, its location and the tests that must catch it.

use ollin_planted::Fault;

use super::exhibit::Catcher::{Seeds as Simulated, Test};
use super::exhibit::Planting::{Patch, Switch};
use super::exhibit::Suite::{
    Builder, Chaos, Clock, Consensus, DropIn, Evidence, Gossip, Guard, GuardTests, Keystore, KeystoreTests, Model, Node,
    Publisher, Sequencer, Validator,
};
use super::exhibit::{Exhibit, Seeds};

/// All planted faults, grouped by the component that they break.
#[rustfmt::skip]
pub(crate) const CATALOGUE: &[Exhibit] = &[
    Exhibit { fault: Patch("conflict-granted", "a claim is granted although its duty is bound to a different signing root"), rule: "S1", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::a_bound_duty_refuses_another_root_and_regrants_its_own", "right: Refused(Conflict"),
    ] },
    Exhibit { fault: Patch("conflict-without-payload", "the refusal of a conflicting claim does not return the payload that the duty is bound to"), rule: "R14", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::a_conflict_hands_back_the_payload_of_the_first_claim", "left: None"),
    ] },
    Exhibit { fault: Patch("payload-replaced", "a repeated claim for the same signing root overwrites the stored payload"), rule: "R15", place: "slashing-guard/src/register.rs", catchers: &[
        Test(GuardTests, "claim::the_first_payload_of_a_root_stays", "left: Some([115, 101, 99, 111, 110, 100])"),
    ] },
    Exhibit { fault: Patch("no-floor", "new duties are bound in slots at or below the floor"), rule: "R7", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "line::nothing_new_is_bound_at_or_below_the_floor", "BelowFloor"),
    ] },
    Exhibit { fault: Patch("floor-falls", "a command can lower the floor"), rule: "S3", place: "slashing-guard/src/guard/line.rs", catchers: &[
        Test(GuardTests, "line::floor_and_watermark_never_fall", "right: (Some(Slot(300)), Some(Slot(500)))"),
    ] },
    Exhibit { fault: Patch("closed-stays-claimable", "a duty that is already bound is still granted after its slot was closed"), rule: "R7", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "line::nothing_is_granted_at_or_below_a_closed_slot_not_even_what_is_bound", "Closed"),
    ] },
    Exhibit { fault: Patch("watermark-from-lying-l1", "the watermark follows the finality that L1 reports, even past the newest bound slot"), rule: "R19", place: "slashing-guard/src/guard/line.rs", catchers: &[
        Test(GuardTests, "line::a_lying_l1_cannot_raise_the_watermark_over_the_present", "left: Some(Slot(18446744073709551615))"),
    ] },
    Exhibit { fault: Patch("grant-below-watermark", "the guard skips the watermark check, which refuses claims in slots whose records were deleted"), rule: "S3", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "line::records_at_the_watermark_are_gone_and_every_claim_there_is_refused", "BelowWatermark"),
    ] },
    Exhibit { fault: Patch("grant-while-sealed", "claims are granted before the cluster's setup is complete"), rule: "R9", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "entry::nothing_is_granted_before_the_log_is_opened", "Sealed"),
    ] },
    Exhibit { fault: Patch("import-after-open", "a signing history can be imported after the cluster's setup is complete"), rule: "R9", place: "slashing-guard/src/guard/entry.rs", catchers: &[
        Test(GuardTests, "entry::bind_import_and_open_are_taken_once_and_in_this_order_only", "OutOfOrder"),
    ] },
    Exhibit { fault: Patch("import-in-part", "an import with two signing roots for one duty is accepted instead of refused"), rule: "R9", place: "slashing-guard/src/guard/entry.rs", catchers: &[
        Test(GuardTests, "entry::an_import_in_conflict_with_itself_is_refused_whole", "ImportConflict"),
    ] },
    Exhibit { fault: Patch("open-lowers-stop-line", "completing the cluster's setup lowers the floor below the stop line of an import"), rule: "R9", place: "slashing-guard/src/guard/entry.rs", catchers: &[
        Test(Guard, "interchange::tests::nothing_new_is_granted_at_or_below_the_stop_line_of_an_import", "right: Some(Slot(30))"),
    ] },
    Exhibit { fault: Patch("added-without-floor", "an attester that is added to a running cluster gets no floor of its own"), rule: "R9", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::an_added_attester_has_a_floor_of_its_own", "BelowFloor"),
    ] },
    Exhibit { fault: Patch("release-revoked", "releasing an attester a second time changes the last slot in which it may sign"), rule: "R9", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::a_release_is_irrevocable", "Released"),
    ] },
    Exhibit { fault: Patch("grant-after-release", "a released attester is granted duties after the last slot in which it may sign"), rule: "R9", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::a_released_attester_is_granted_nothing_after_its_last_slot", "Released"),
    ] },
    Exhibit { fault: Patch("bound-both-ways", "duties of a native attester are granted to official nodes, and the reverse"), rule: "R26", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::an_attester_is_granted_duties_only_by_the_way_that_it_is_bound_with", "OtherUsage"),
    ] },
    Exhibit { fault: Patch("evidence-ignored", "an attester is not frozen when someone else signs with its key"), rule: "R10", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::a_foreign_signature_freezes_its_attester_and_no_other", "Frozen"),
    ] },
    Exhibit { fault: Patch("frozen-stays-claimable", "the guard grants duties of a frozen attester, even those that were bound before the freeze"), rule: "R10", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::a_frozen_attester_is_not_granted_even_what_is_bound", "Frozen"),
    ] },
    Exhibit { fault: Patch("thawed-stays-claimable", "an unfrozen attester is granted bound duties at or below the floor that the unfreeze set"), rule: "R10", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::an_unfrozen_attester_signs_above_the_new_floor_and_nothing_below_it_not_even_what_is_bound", "Thawed"),
    ] },
    Exhibit { fault: Patch("answered-too-low", "an unfreeze can set the attester's floor below the slot of the foreign signature or of a bound duty"), rule: "R10", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::the_slots_of_the_evidence_and_of_what_is_bound_prevail_over_a_lower_floor", "right: Refused(Thawed"),
    ] },
    Exhibit { fault: Patch("later-evidence-answered", "an unfreeze is accepted although the other signer has signed again since the operator checked"), rule: "R10", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::who_has_signed_again_since_the_operator_looked_is_not_gone", "right: Rejected(OtherEvidence"),
    ] },
    Exhibit { fault: Patch("snapshot-unchecked", "a snapshot of the guard is loaded without verifying its checksum or its canonical encoding"), rule: "S7", place: "slashing-guard/src/snapshot.rs", catchers: &[
        Test(GuardTests, "snapshot::every_flipped_bit_is_found", "bit 0 of byte"),
    ] },
    Exhibit { fault: Patch("map-order-in-apply", "the claims in a log entry are decided in the random order of a hash map"), rule: "S5", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::claims_of_one_entry_are_decided_in_order", "right: [Granted { newly_bound: true }, Refused(Conflict"),
    ] },
    Exhibit { fault: Patch("wall-clock-in-rule", "the verdict on a claim depends on the replica's wall clock"), rule: "S5", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::claims_of_one_entry_are_decided_in_order", "Sealed"),
    ] },
    Exhibit { fault: Switch(Fault::LeaderByMemory), rule: "R1", place: "consensus/src/store/log_store.rs", catchers: &[
        Test(Consensus, "store::tests::an_own_committed_vote_of_an_earlier_process_is_not_committed_any_more", "left: (LeaderId { term: 17, voted_for: RaftId(7) }, true)"),
    ] },
    Exhibit { fault: Switch(Fault::ActsBeforeBarrier), rule: "R3", place: "consensus/src/primitives/role.rs", catchers: &[
        Test(Consensus, "primitives::role::tests::a_leader_acts_only_after_an_entry_of_its_own_term_at_the_barrier", "an entry of an earlier term proves nothing"),
    ] },
    Exhibit { fault: Switch(Fault::ContentsNotCompared), rule: "R2", place: "consensus/src/primitives/chain.rs", catchers: &[
        Test(Consensus, "primitives::chain::tests::another_chain_at_a_common_place_is_a_contradiction", "index.contradicts("),
        Test(Consensus, "log::tests::intruder::a_frame_with_another_chain_at_a_common_entry_is_refused_and_two_of_three_halt_who_hears_them", "on an `Ok` value: Hello"),
        Test(Consensus, "log::tests::a_member_with_another_history_halts_and_the_others_close_the_slots_that_had_begun_and_go_on", "did not come true in time"),
    ] },
    Exhibit { fault: Switch(Fault::UnheardLogOutlives), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::the_log_of_a_voter_that_was_given_up_is_never_the_latest_again", "it may be some terms further"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedEntryTaken), rule: "R2", place: "consensus/src/transport/server.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::who_has_applied_what_a_later_leader_lacks_stops_and_says_what_heals_it", "the request was refused: panicked"),
    ] },
    Exhibit { fault: Switch(Fault::OutvotedHistoryKept), rule: "R2", place: "consensus/src/transport/divergence.rs", catchers: &[
        Test(Consensus, "transport::divergence::tests::it_prevails_where_it_leaves_no_quorum_of_a_configuration_in_force", "prevails("),
        Test(Consensus, "log::tests::a_member_with_another_history_halts_and_the_others_close_the_slots_that_had_begun_and_go_on", "did not come true in time"),
    ] },
    Exhibit { fault: Switch(Fault::DissentWithoutClosing), rule: "R7", place: "consensus/src/transport/peers.rs", catchers: &[
        Test(Consensus, "log::tests::a_member_with_another_history_halts_and_the_others_close_the_slots_that_had_begun_and_go_on", "did not come true in time"),
    ] },
    Exhibit { fault: Switch(Fault::EntryUnverified), rule: "R2", place: "consensus/src/state/entry.rs", catchers: &[
        Test(Consensus, "state::entry::tests::any_changed_bit_or_cut_of_a_record_is_refused", "changed at"),
    ] },
    Exhibit { fault: Switch(Fault::ChainBreakUnnoticed), rule: "R2", place: "consensus/src/store/database.rs", catchers: &[
        Test(Consensus, "store::tests::an_entry_with_a_chain_of_its_own_does_not_fit_and_a_missing_one_is_noticed", "Broken"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedOnOtherHistory), rule: "R2", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "store::tests::an_entry_that_does_not_continue_what_was_applied_halts", "apply(skipped).await.is_err()"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedTwice), rule: "S5", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "state::tests::an_unknown_command_and_a_repeated_entry_stop_before_anything_changes", "ApplyError::Repeated"),
    ] },
    Exhibit { fault: Switch(Fault::UnknownCommandSkipped), rule: "R13", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "state::tests::an_unknown_command_and_a_repeated_entry_stop_before_anything_changes", "ApplyError::Command"),
        Test(Model, "state::the_state_machine_answers_as_the_histories_say", "r13-unknown-command"),
    ] },
    Exhibit { fault: Switch(Fault::UnknownVersionApplied), rule: "R13", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "state::tests::a_version_that_is_not_supported_stops_a_replica_before_it_applies_and_the_others_judge_alike", "Upgraded"),
        Test(Consensus, "log::tests::upgrade::an_old_program_stops_in_front_of_the_new_rules", "the old program goes on"),
        Test(Model, "state::the_state_machine_answers_as_the_histories_say", "r13-unknown-version"),
    ] },
    Exhibit { fault: Switch(Fault::UpgradeOfSome), rule: "R13", place: "consensus/src/primitives/rules/upgrade.rs", catchers: &[
        Test(Consensus, "primitives::rules::upgrade::tests::who_does_not_support_it_or_is_silent_is_named", "Raise"),
        Test(Consensus, "log::tests::upgrade::the_version_is_raised_only_when_every_member_supports_it", "Ok(Upgraded"),
    ] },
    Exhibit { fault: Switch(Fault::SnapshotOfOtherHistory), rule: "R2", place: "consensus/src/store/machine.rs", catchers: &[
        Test(Consensus, "store::tests::a_snapshot_survives_closing_and_one_of_another_history_halts", "install_snapshot(&meta, other"),
    ] },
    Exhibit { fault: Switch(Fault::SealUnchecked), rule: "S7", place: "consensus/src/primitives/checksummed.rs", catchers: &[
        Test(Consensus, "primitives::checksummed::tests::any_changed_bit_any_cut_and_anything_added_is_refused", "changed at"),
    ] },
    Exhibit { fault: Switch(Fault::SyncSkipped), rule: "R5", place: "consensus/src/store/sync.rs", catchers: &[
        Test(Consensus, "store::tests::what_was_acknowledged_outlives_a_crash_and_so_does_a_vote", "an entry that a crash forgets"),
        Simulated(Seeds { end: 60 }, "S2:"),
    ] },
    Exhibit { fault: Switch(Fault::VoteNotSynced), rule: "R5", place: "consensus/src/store/log_store.rs", catchers: &[
        Test(Consensus, "store::tests::what_was_acknowledged_outlives_a_crash_and_so_does_a_vote", "a vote that a crash forgets"),
    ] },
    Exhibit { fault: Switch(Fault::FailedSyncIgnored), rule: "R5", place: "consensus/src/store/sync.rs", catchers: &[
        Test(Consensus, "store::tests::after_a_failed_sync_nothing_is_acknowledged", "no later sync is believed"),
    ] },
    Exhibit { fault: Switch(Fault::PointInTimeWal), rule: "R5", place: "consensus/src/store/options.rs", catchers: &[
        Test(Consensus, "store::tests::a_write_ahead_log_that_is_damaged_before_its_end_is_not_opened_up_to_the_damage", "opened with a log that ends at"),
    ] },
    Exhibit { fault: Patch("grant-from-replay", "a duty that is already bound is granted without committing a new claim from this process"), rule: "R3", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::tests::a_claim_is_granted_a_repeated_one_granted_again_and_another_root_refused_with_the_bound_payload", "Ok([Ok(Grant"),
    ] },
    Exhibit { fault: Patch("grant-from-verdict", "a positive verdict becomes a grant without checking that this replica's applied state binds the root"), rule: "R3", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::claim::tests::a_verdict_alone_grants_nothing_the_own_state_must_bind_the_very_root", "another root is bound"),
    ] },
    Exhibit { fault: Switch(Fault::WaiterByIndex), rule: "R3", place: "consensus/src/log/writer.rs", catchers: &[
        Test(Consensus, "log::writer::tests::the_answer_at_a_proposals_index_counts_only_if_it_is_the_answer_to_this_proposal", "another proposal took its place"),
    ] },
    Exhibit { fault: Patch("signing-on-unknown", "a claim is granted although it is unknown whether its log entry was committed"), rule: "S2", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::tests::without_a_quorum_a_claim_ends_at_its_deadline_and_nothing_is_granted", "Ok([Ok(Grant"),
    ] },
    Exhibit { fault: Switch(Fault::ClaimTooEarly), rule: "R7", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::tests::claims_that_contradict_themselves_or_come_too_early_are_not_logged", "ClaimRejection::TooEarly"),
    ] },
    Exhibit { fault: Switch(Fault::AttemptByFollower), rule: "R4", place: "consensus/src/log/attempts.rs", catchers: &[
        Test(Consensus, "log::tests::publishing::an_attempt_is_granted_with_its_bundle_and_the_successor_resumes_it", "only who acts sends"),
    ] },
    Exhibit { fault: Switch(Fault::NoRollCall), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::without_an_anchor_it_waits_for_all_others_and_nothing_is_closed", "it does not know what it has forgotten"),
        Simulated(Seeds { end: 60 }, "S6:"),
    ] },
    Exhibit { fault: Switch(Fault::RollCallOfQuorum), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::three_voters_wait_for_both_others_whoever_they_are", "may have committed what 2 lags behind"),
    ] },
    Exhibit { fault: Switch(Fault::TermNotRaised), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::a_term_that_was_heard_of_is_raised_durably_by_a_vote_for_nobody", "it may have voted in term"),
    ] },
    Exhibit { fault: Switch(Fault::EntryNotAwaited), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::three_voters_wait_for_both_others_whoever_they_are", "the highest of both"),
    ] },
    Exhibit { fault: Switch(Fault::LearnerAwaited), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::an_entry_that_only_a_learner_holds_is_not_awaited", "no voter would ever lead again"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedMembershipTold), rule: "R6", place: "consensus/src/transport/server.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::who_calls_the_roll_is_told_of_a_membership_that_is_in_the_log_and_not_applied", "Raft counts by it already"),
    ] },
    Exhibit { fault: Switch(Fault::ShortLogVotedFor), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::a_candidate_with_less_than_the_awaited_entry_is_not_admitted", "!recovery.may_vote_for"),
    ] },
    Exhibit { fault: Switch(Fault::CampaignWhileBehind), rule: "R6", place: "consensus/src/log/rejoin.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::who_is_behind_what_it_heard_of_campaigns_only_once_its_log_has_come_as_far", "it campaigns with a shorter log"),
    ] },
    Exhibit { fault: Switch(Fault::AnswersWhileRecovering), rule: "R6", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::without_an_anchor_it_waits_for_all_others_and_nothing_is_closed", "it takes no part any more"),
    ] },
    Exhibit { fault: Switch(Fault::RecoveringCounted), rule: "R8", place: "consensus/src/transport/frame.rs", catchers: &[
        Test(Consensus, "transport::network::tests::what_a_process_has_stored_whose_place_was_taken_counts_for_no_quorum", "the answer counts"),
        Test(Consensus, "log::tests::recovery::without_an_anchor_it_waits_for_all_others_and_nothing_is_closed", "an `Ok` value: Vote"),
    ] },
    Exhibit { fault: Switch(Fault::AnchorWhileOwed), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::there_is_no_anchor_while_anything_is_owed", "a restart must not excuse it"),
    ] },
    Exhibit { fault: Switch(Fault::RollbackBelieved), rule: "R6", place: "consensus/src/recovery/anchor.rs", catchers: &[
        Test(Consensus, "recovery::anchor::tests::the_store_that_the_last_process_left_is_told_from_an_older_and_from_another_one", "right: Broken"),
        Test(Consensus, "log::tests::recovery::a_disk_that_was_rolled_back_is_refused_by_the_anchor_and_by_who_has_seen_more", "is not the one that its last process left"),
        Simulated(Seeds { end: 60 }, "S6:"),
    ] },
    Exhibit { fault: Switch(Fault::ExchangeBelieved), rule: "R6", place: "consensus/src/recovery/anchor.rs", catchers: &[
        Test(Consensus, "recovery::anchor::tests::a_store_that_the_last_process_never_had_was_put_in_place_however_much_it_holds", "right: Exchanged"),
        Test(Consensus, "log::tests::recovery::a_store_that_the_last_process_never_had_is_refused_by_the_anchor_and_by_who_has_heard_that_process", "`None` value"),
    ] },
    Exhibit { fault: Switch(Fault::LastProcessIgnored), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::a_store_that_the_last_process_never_had_is_refused_if_who_knows_that_one_has_a_log", "whatever it holds"),
    ] },
    Exhibit { fault: Switch(Fault::StrangeLogBelieved), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::a_log_that_no_voter_has_heard_of_is_in_doubt", "it may be of a cluster before"),
    ] },
    Exhibit { fault: Switch(Fault::UnusedVoterBelieved), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::voters_without_a_log_do_not_vouch_for_one", "it has lost its store"),
    ] },
    Exhibit { fault: Switch(Fault::AnchorOfEarlierBoot), rule: "R6", place: "consensus/src/recovery/anchor.rs", catchers: &[
        Test(Consensus, "recovery::anchor::tests::an_anchor_of_an_earlier_boot_of_the_machine_or_a_damaged_one_says_nothing", "right: Unknown"),
    ] },
    Exhibit { fault: Switch(Fault::HeardPromiseIgnored), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::a_promise_that_another_has_seen_and_the_store_lacks_is_a_rollback", "taken back"),
    ] },
    Exhibit { fault: Switch(Fault::WipedIsFresh), rule: "R6", place: "consensus/src/transport/admission.rs", catchers: &[
        Test(Consensus, "transport::admission::tests::a_reserved_id_is_taken_and_one_that_was_taken_means_that_the_store_is_lost", "Wiped"),
    ] },
    Exhibit { fault: Switch(Fault::IdGivenTwice), rule: "R6", place: "consensus/src/membership/id_registry.rs", catchers: &[
        Test(Consensus, "membership::id_registry::tests::an_id_is_the_index_of_its_reservation_unless_that_was_used", "70 was a member's"),
    ] },
    Exhibit { fault: Switch(Fault::IdTakenTwice), rule: "R6", place: "consensus/src/membership/id_registry.rs", catchers: &[
        Test(Consensus, "membership::id_registry::tests::one_store_takes_an_id_and_no_other_does_after_it", "Taken"),
    ] },
    Exhibit { fault: Switch(Fault::NoDoubt), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::another_doubtful_memory_makes_this_one_doubtful", "Recovering"),
        Test(Consensus, "log::tests::recovery::when_all_machines_lost_their_memory_the_slots_that_had_begun_are_closed_before_anything_is_granted", "even what is bound"),
    ] },
    Exhibit { fault: Switch(Fault::ExcusedWithoutDoubt), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::who_is_excused_is_not_waited_for_and_leaves_a_doubt", "case.terms().doubtful"),
    ] },
    Exhibit { fault: Switch(Fault::DemandsForgotten), rule: "R7", place: "consensus/src/recovery/status.rs", catchers: &[
        Test(Consensus, "recovery::status::tests::a_demand_is_open_until_a_closing_names_its_very_process", "right: [Incarnation { raft_id: RaftId(3), boot: 31 }]"),
        Test(Consensus, "log::tests::recovery::when_all_machines_lost_their_memory_the_slots_that_had_begun_are_closed_before_anything_is_granted", "even what is bound"),
    ] },
    Exhibit { fault: Switch(Fault::DoubtNotSent), rule: "R7", place: "consensus/src/transport/peers.rs", catchers: &[
        Test(Consensus, "transport::peers::tests::a_doubt_that_was_heard_goes_on_with_every_frame", "with votes, entries and answers alike"),
    ] },
    Exhibit { fault: Switch(Fault::DoubtNotAdopted), rule: "R7", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::a_doubt_that_was_heard_makes_ones_own_word_doubtful_until_it_is_settled", "doubts too"),
    ] },
    Exhibit { fault: Switch(Fault::DoubtHidden), rule: "R7", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::a_doubt_that_was_heard_makes_ones_own_word_doubtful_until_it_is_settled", "and says so"),
    ] },
    Exhibit { fault: Switch(Fault::GrantBeforeClosing), rule: "R7", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::claim::tests::nothing_is_granted_while_a_closing_is_demanded", "may be about to be closed"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesByOldClock), rule: "R7", place: "consensus/src/log/horizon.rs", catchers: &[
        Test(Consensus, "log::horizon::tests::what_is_closed_covers_every_slot_that_a_claim_was_admitted_for", "this process was paused"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesTooLow), rule: "R7", place: "consensus/src/log/horizon.rs", catchers: &[
        Test(Consensus, "log::horizon::tests::what_is_closed_covers_every_slot_that_a_claim_was_admitted_for", "another replica's clock was ahead"),
    ] },
    Exhibit { fault: Switch(Fault::CreationWithoutFloor), rule: "R9", place: "consensus/src/log/create.rs", catchers: &[
        Test(Consensus, "log::tests::a_claim_is_granted_a_repeated_one_granted_again_and_another_root_refused_with_the_bound_payload", "BelowFloor"),
    ] },
    Exhibit { fault: Switch(Fault::CreationOfSome), rule: "R9", place: "consensus/src/log/create.rs", catchers: &[
        Test(Consensus, "log::tests::before_the_cluster_exists_nothing_is_granted_and_creation_needs_everyone", "Ok(())"),
    ] },
    Exhibit { fault: Switch(Fault::RecoveredWithoutClosing), rule: "R12", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "log::tests::survivor::the_survivor_goes_on_with_all_that_was_bound_and_grants_nothing_in_slots_that_had_begun", "its first start demands a closing"),
    ] },
    Exhibit { fault: Switch(Fault::RecoveredBesideQuorum), rule: "R12", place: "consensus/src/offline/survivor.rs", catchers: &[
        Test(Consensus, "log::tests::survivor::a_running_replica_a_living_quorum_unnamed_losses_and_an_older_disk_are_refused", "on an `Ok` value: Recovered"),
    ] },
    Exhibit { fault: Switch(Fault::RetiredIgnored), rule: "R12", place: "consensus/src/transport/client.rs", catchers: &[
        Test(Consensus, "log::tests::survivor::only_who_shows_the_recorded_certificate_can_stop_a_replica", "shared.halt.is_halted()"),
    ] },
    Exhibit { fault: Switch(Fault::FloorWithoutMargin), rule: "R7", place: "node/chain/clock/src/lib.rs", catchers: &[
        Test(Clock, "tests::whatever_clock_a_claim_was_admitted_by_a_later_floor_is_not_below_it", "admitted by"),
    ] },
    Exhibit { fault: Switch(Fault::ClockAgainstL1), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "tests::the_latest_slot_follows_the_later_of_clock_and_l1_and_is_unknown_while_they_disagree", "L1 lags, or the clock jumped"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesByBorrowedTime), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "verified_clock::tests::a_borrowed_time_admits_claims_only_until_l1_verifies_it", "slots are closed by a borrowed time"),
        Test(Chaos, "simulation::drop_in::signing_outlasts_faults_of_l1_and_no_duty_has_two_roots_or_two_builders", "two roots"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesDespiteEndpointAhead), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "verified_clock::tests::an_endpoint_ahead_is_passed_over_for_claims_only_while_more_endpoints_deliver_blocks_that_agree", "slots are closed beside"),
        Test(Chaos, "simulation::drop_in::signing_outlasts_faults_of_l1_and_no_duty_has_two_roots_or_two_builders", "two roots"),
    ] },
    Exhibit { fault: Switch(Fault::BorrowsPastTime), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "verified_clock::tests::no_time_is_borrowed_that_contradicts_the_wall_clock_the_log_or_l1", "the time is behind the log"),
    ] },
    Exhibit { fault: Switch(Fault::SecondProcessServed), rule: "R8", place: "consensus/src/transport/peers.rs", catchers: &[
        Test(Consensus, "transport::peers::tests::a_second_process_is_not_taken_for_the_first_until_it_answers_at_the_address", "right: Other"),
    ] },
    Exhibit { fault: Switch(Fault::NoDialBack), rule: "R8", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::a_vote_counts_only_for_the_process_at_the_members_address", "granted: true"),
    ] },
    Exhibit { fault: Switch(Fault::DialBackOfVotesOnly), rule: "R8", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::a_vote_counts_only_for_the_process_at_the_members_address", "Append(Success)"),
    ] },
    Exhibit { fault: Switch(Fault::PausedProcessServed), rule: "R8", place: "consensus/src/recovery/member_boot_history.rs", catchers: &[
        Test(Consensus, "transport::peers::tests::a_process_whose_place_another_one_has_taken_is_refused_unless_it_calls_the_roll", "although both have promised the same"),
        Test(Consensus, "log::tests::intruder::a_process_that_stood_still_while_another_one_took_its_place_stops", "unwrap_err"),
        Test(Chaos, "simulation::tests::a_machine_that_stood_still_is_not_heard_by_one_that_was_restarted_since_it_heard_the_copy", "TwoRoots"),
    ] },
    Exhibit { fault: Switch(Fault::MovedToCopy), rule: "R8", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::a_member_moves_only_to_where_its_one_process_answers", "runs_twice"),
    ] },
    Exhibit { fault: Switch(Fault::PartNotAnnounced), rule: "R8", place: "consensus/src/log/rejoin.rs", catchers: &[
        Test(Chaos, "simulation::tests::a_machine_that_stood_still_is_not_heard_by_one_that_was_cut_off_when_the_copy_began_to_take_part", "TwoRoots"),
    ] },
    Exhibit { fault: Switch(Fault::SuccessionForgotten), rule: "R8", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Chaos, "simulation::tests::a_machine_that_stood_still_is_not_heard_by_one_that_was_restarted_since_it_heard_the_copy", "TwoRoots"),
        Test(Consensus, "recovery::recover::tests::the_next_process_and_whoever_calls_the_roll_know_who_has_taken_whose_place", "when 21 was heard"),
    ] },
    Exhibit { fault: Switch(Fault::SuccessionNotTold), rule: "R8", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::the_next_process_and_whoever_calls_the_roll_know_who_has_taken_whose_place", "was told"),
    ] },
    Exhibit { fault: Switch(Fault::CopyUnnoticed), rule: "R8", place: "consensus/src/recovery/marker.rs", catchers: &[
        Test(Consensus, "recovery::marker::tests::a_directory_is_marked_once_and_a_copy_of_it_is_told_apart", "the copy is taken for the original"),
        Test(Consensus, "log::tests::recovery::a_copy_of_a_data_directory_is_refused", "the copy is opened"),
    ] },
    Exhibit { fault: Switch(Fault::StoreOfOther), rule: "R8", place: "consensus/src/store/database.rs", catchers: &[
        Test(Consensus, "store::tests::a_store_of_another_replica_or_cluster_is_refused", "opened the store of"),
    ] },
    Exhibit { fault: Switch(Fault::DirectoryShared), rule: "R8", place: "consensus/src/store/directory.rs", catchers: &[
        Test(Consensus, "store::directory::tests::a_directory_is_taken_once_and_the_refusal_names_the_holder", "on an `Ok` value: DirectoryLock"),
    ] },
    Exhibit { fault: Switch(Fault::WitnessActs), rule: "R11", place: "consensus/src/log/role_loop.rs", catchers: &[
        Test(Consensus, "log::tests::members::a_witness_votes_and_stores_but_never_acts", "the witness acted"),
    ] },
    Exhibit { fault: Switch(Fault::WitnessMajority), rule: "R11", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::witnesses_are_never_a_majority", "Witnesses"),
    ] },
    Exhibit { fault: Switch(Fault::TwoChangesAtOnce), rule: "R6", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::one_change_at_a_time_and_none_before_the_cluster_exists", "UnderWay"),
    ] },
    Exhibit { fault: Switch(Fault::LaggingPromoted), rule: "R6", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::a_learner_that_lags_or_is_silent_is_not_promoted", "Lags"),
    ] },
    Exhibit { fault: Switch(Fault::StrangerServed), rule: "R24", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::only_the_members_own_certificate_speaks_for_it", "2's certificate for 3"),
    ] },
    Exhibit { fault: Switch(Fault::OtherClusterServed), rule: "R24", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::only_the_members_own_certificate_speaks_for_it", "another cluster"),
    ] },
    Exhibit { fault: Switch(Fault::WitnessOrders), rule: "R24", place: "consensus/src/transport/permission.rs", catchers: &[
        Test(Consensus, "transport::permission::tests::a_witness_votes_stores_and_reports_and_gives_no_orders", "a witness asks"),
    ] },
    Exhibit { fault: Switch(Fault::CertificateNotPinned), rule: "R24", place: "consensus/link/src/tls.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::only_the_members_own_certificate_speaks_for_it", "a server with another certificate"),
    ] },
    Exhibit { fault: Switch(Fault::HoleServed), rule: "S7", place: "consensus/src/transport/validation.rs", catchers: &[
        Test(Consensus, "transport::validation::tests::entries_that_follow_each_other_pass_and_all_others_are_named", "Hole"),
    ] },
    Exhibit { fault: Switch(Fault::RootShownEarly), rule: "R25", place: "node/src/admin/duties.rs", catchers: &[
        Test(Node, "admin::duties::tests::a_root_is_shown_only_once_its_slot_is_over", "it may not have been released yet"),
    ] },
    Exhibit { fault: Switch(Fault::CreationUnlistened), rule: "R9", place: "node/duties/doppelganger/src/check.rs", catchers: &[
        Test(Evidence, "check::tests::every_chain_but_the_development_one_is_listened_to", "right: 128"),
    ] },
    Exhibit { fault: Switch(Fault::SignerUnchecked), rule: "R18", place: "node/duties/keystore/src/key.rs", catchers: &[
        Test(Keystore, "key::tests::a_signature_that_recovers_to_another_address_is_not_used", "Ok(0x"),
    ] },
    Exhibit { fault: Switch(Fault::OtherSignerRecorded), rule: "R18", place: "consensus/src/log/signature.rs", catchers: &[
        Test(Consensus, "log::signature::tests::only_the_attesters_own_signature_of_the_granted_root_is_taken", "what is recorded is never replaced"),
    ] },
    Exhibit { fault: Switch(Fault::LaterSignatureWins), rule: "R18", place: "consensus/src/state/signature_register.rs", catchers: &[
        Test(Consensus, "state::tests::the_first_signature_of_a_duty_stays_as_long_as_the_duty_is_bound", "the first one wins"),
        Test(Model, "state::the_state_machine_answers_as_the_histories_say", "r18-first-signature-stays"),
    ] },
    Exhibit { fault: Switch(Fault::SignatureUnrecorded), rule: "R18", place: "consensus/src/log/signature.rs", catchers: &[
        Test(Consensus, "log::tests::signature::every_leader_releases_the_signature_that_was_recorded_first", "it is not recorded, and may not leave"),
    ] },
    Exhibit { fault: Switch(Fault::SignerWithoutDeadline), rule: "R18", place: "node/duties/keystore/src/remote.rs", catchers: &[
        Test(KeystoreTests, "a_remote_signer_is_not_waited_for_beyond_the_deadline", "it is waited for beyond the deadline"),
    ] },
    Exhibit { fault: Switch(Fault::OldBundleAsEvidence), rule: "R10", place: "node/duties/doppelganger/src/signature.rs", catchers: &[
        Test(Evidence, "signature::tests::an_old_bundle_in_a_new_call_proves_nothing", "AttestationsAndSigners)]"),
    ] },
    Exhibit { fault: Switch(Fault::VotesOverlooked), rule: "R10", place: "node/duties/doppelganger/src/vote.rs", catchers: &[
        Test(Evidence, "vote::tests::a_vote_of_ours_is_found_alone_and_in_a_bundle_and_nobody_elses", "a vote is overlooked"),
    ] },
    Exhibit { fault: Switch(Fault::AttemptBelowUnsent), rule: "R20", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::every_fee_must_double_against_every_earlier_attempt", "fee 0"),
    ] },
    Exhibit { fault: Switch(Fault::PastSlotAttempt), rule: "R20", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::a_transaction_of_a_past_slot_is_not_started_and_a_later_slot_replaces_at_the_same_nonce", "PastSlot"),
    ] },
    Exhibit { fault: Switch(Fault::BlobsDropped), rule: "R20", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::a_nonce_that_held_blobs_holds_blobs", "left: [false, true, false]"),
    ] },
    Exhibit { fault: Switch(Fault::NonceFromL1), rule: "R21", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::the_first_attempt_sets_the_base_nonce_and_the_next_opens_after_mined", "Nonce {"),
    ] },
    Exhibit { fault: Switch(Fault::ForeignSpendIgnored), rule: "R21", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::a_foreign_spend_drops_the_open_nonces_up_to_it_and_nothing_else", "left: (1, 1, Some(4))"),
    ] },
    Exhibit { fault: Switch(Fault::OneEndpointBelieved), rule: "R21", place: "node/duties/publisher/src/absence.rs", catchers: &[
        Test(Publisher, "absence::tests::a_spent_nonce_is_foreign_only_if_no_endpoint_says_otherwise", "one endpoint was believed"),
        Test(Publisher, "absence::tests::a_mined_attempt_is_gone_only_if_no_endpoint_says_otherwise", "one endpoint was believed"),
    ] },
    Exhibit { fault: Switch(Fault::OutcomeTakenAsFinal), rule: "R22", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::mined_is_not_final", "ledger.open_attempt(PUBLISHER, 0, 0).is_some()"),
    ] },
    Exhibit { fault: Switch(Fault::FinalForgotten), rule: "R22", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::what_was_final_and_is_gone_opens_again_and_its_fees_are_still_doubled", "Unknown"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundBundle), rule: "R23", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::only_a_bound_bundle_of_the_same_slot_is_recorded", "NoBundle"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundVote), rule: "R27", place: "consensus/src/state/votes.rs", catchers: &[
        Test(Consensus, "state::votes::tests::an_attempt_carries_only_bound_votes", "left: Ok(0)"),
    ] },
    Exhibit { fault: Switch(Fault::VotesBeforeUpgrade), rule: "R13", place: "consensus/src/log/attempts.rs", catchers: &[
        Test(Consensus, "log::tests::votes::votes_are_not_proposed_to_the_log_before_the_upgrade", "an older replica would halt"),
    ] },
    Exhibit { fault: Switch(Fault::PastSlotSent), rule: "R20", place: "node/duties/publisher/src/decide.rs", catchers: &[
        Test(Publisher, "decide::tests::a_transaction_of_a_past_slot_is_never_started", "right: SlotOver"),
    ] },
    Exhibit { fault: Switch(Fault::OldAttemptResent), rule: "R20", place: "node/duties/publisher/src/decide.rs", catchers: &[
        Test(Publisher, "decide::tests::an_attempt_of_an_earlier_slot_is_replaced_and_never_sent", "left: Send"),
    ] },
    Exhibit { fault: Switch(Fault::FeesNotDoubled), rule: "R20", place: "node/duties/publisher/src/fees.rs", catchers: &[
        Test(Publisher, "fees::tests::each_fee_is_twice_every_earlier_one_sent_or_not", "right: Fees"),
    ] },
    Exhibit { fault: Switch(Fault::CancellationWithoutBlob), rule: "R20", place: "node/duties/keystore/src/transaction.rs", catchers: &[
        Test(Keystore, "transaction::tests::a_cancellation_of_blobs_holds_a_blob_of_zeros_with_its_true_commitment", "not a blob transaction"),
    ] },
    Exhibit { fault: Switch(Fault::AnyTarget), rule: "R27", place: "node/duties/keystore/src/transaction.rs", catchers: &[
        Test(Keystore, "transaction::tests::parts_that_differ_from_the_log_are_refused", "on an `Ok` value: Blob("),
    ] },
    Exhibit { fault: Switch(Fault::OtherBundleSent), rule: "R23", place: "node/duties/keystore/src/transaction.rs", catchers: &[
        Test(Keystore, "transaction::tests::parts_that_differ_from_the_log_are_refused", "on an `Ok` value: Blob("),
    ] },
    Exhibit { fault: Switch(Fault::OtherCallSent), rule: "R27", place: "node/duties/keystore/src/transaction/calls.rs", catchers: &[
        Test(Keystore, "transaction::tests::votes_and_executions_that_differ_from_the_log_are_refused", "on an `Ok` value: Blob("),
    ] },
    Exhibit { fault: Switch(Fault::OutletUnrecorded), rule: "S2", place: "node/duties/keystore/src/keystore.rs", catchers: &[
        Test(KeystoreTests, "what_cannot_be_signed_or_recorded_does_not_leave", "Ok(Signed"),
    ] },
    Exhibit { fault: Switch(Fault::VoteOfOtherChain), rule: "R15", place: "node/duties/keystore/src/keystore.rs", catchers: &[
        Test(KeystoreTests, "a_vote_of_another_chain_or_rollup_is_not_signed", "Ok(Signed"),
    ] },
    Exhibit { fault: Switch(Fault::ResumeWithoutReexecution), rule: "R16", place: "node/duties/builder/src/proposal.rs", catchers: &[
        Test(Builder, "proposal::tests::a_claimed_header_that_execution_does_not_give_is_never_sent", "AbandonReason::HeaderDiffers"),
        Test(Builder, "proposal::tests::a_changed_parent_gives_the_slot_up", "AbandonReason::ParentChanged"),
        Test(Sequencer, "draft_executor::tests::a_replica_is_ready_for_what_it_would_finish_and_for_nothing_else", "it would give the slot up"),
    ] },
    Exhibit { fault: Switch(Fault::ReadyNotAwaited), rule: "R17", place: "node/duties/sequencer/src/draft_sender.rs", catchers: &[
        Test(Sequencer, "draft_sender::tests::a_checkpoint_is_not_claimed_before_another_replica_has_executed_it", "before anybody was ready"),
    ] },
    Exhibit { fault: Switch(Fault::AnyReadyCounts), rule: "R17", place: "node/duties/sequencer/src/draft_sender.rs", catchers: &[
        Test(Sequencer, "draft_sender::tests::a_slot_that_no_other_replica_could_finish_is_begun_and_counts_as_unprotected", "another outcome protects nothing"),
    ] },
    Exhibit { fault: Switch(Fault::ConflictWithoutAdoption), rule: "R14", place: "node/duties/builder/src/claims.rs", catchers: &[
        Test(Builder, "claims::tests::what_is_bound_is_adopted_and_what_may_be_bound_is_asked_for_again", "it is adopted"),
    ] },
    Exhibit { fault: Switch(Fault::DraftForgotten), rule: "R14", place: "node/duties/builder/src/claims.rs", catchers: &[
        Test(Builder, "claims::tests::what_is_bound_is_adopted_and_what_may_be_bound_is_asked_for_again", "the same root again"),
    ] },
    Exhibit { fault: Switch(Fault::BundleUnchecked), rule: "R16", place: "node/duties/sequencer/src/bundle.rs", catchers: &[
        Test(Sequencer, "bundle::tests::a_bundle_that_l1_would_refuse_is_not_made", "a bad bundle once claimed is final"),
    ] },
    Exhibit { fault: Switch(Fault::ReleasedRootForgotten), rule: "S1", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::model::whatever_is_lost_or_repeated_one_hash_is_signed_and_no_duty_is_stuck", "two hashes were signed"),
        Test(Consensus, "state::drop_in::tests::in_any_history_a_duty_has_one_root_and_one_holder_at_a_time", "two roots"),
    ] },
    Exhibit { fault: Switch(Fault::TakeOverUnnamed), rule: "R26", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::of_two_that_find_a_holder_silent_one_takes_over", "a holds no more"),
        Test(Consensus, "state::drop_in::tests::in_any_history_a_duty_has_one_root_and_one_holder_at_a_time", "two holders"),
    ] },
    Exhibit { fault: Patch("grant-from-leaders-word", "a follower creates a grant from the leader's response, before it has applied the claim itself"), rule: "R3", place: "consensus/src/log/drop_in.rs", catchers: &[
        Test(Consensus, "log::tests::drop_in::a_follower_grants_from_its_own_state_whatever_the_leader_says", "granted on the leader's word"),
    ] },
    Exhibit { fault: Switch(Fault::HashUnderTwoDuties), rule: "R26", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::one_hash_is_bound_under_one_duty", "under two duties"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundSignIn4), rule: "R26", place: "consensus/src/log/non_duty_grant.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::a_bare_hash_is_signed_only_where_no_duty_looks_like_it", "a second block"),
    ] },
    Exhibit { fault: Switch(Fault::UpdateUnchecked), rule: "R4", place: "consensus/src/log/signature.rs", catchers: &[
        Test(Consensus, "log::tests::drop_in::another_replica_takes_the_attesters_signature_of_the_bound_root_and_no_other", "does not recover"),
    ] },
    Exhibit { fault: Switch(Fault::FloorWithoutLead), rule: "R7", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::floors_reach_a_slot_further_where_official_nodes_sign", "without the lead"),
        Test(Consensus, "log::tests::drop_in::a_closing_by_a_slower_clock_reaches_what_a_faster_one_granted_and_all_forgot", "without the lead"),
    ] },
    Exhibit { fault: Switch(Fault::BlockTakenOver), rule: "R28", place: "consensus/src/state/one_builder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::in_no_order_of_events_does_a_signed_block_lie_beyond_the_checkpoint", "the proposer is slashed"),
        Test(Consensus, "log::tests::drop_in::the_leader_lets_no_second_node_build_a_slot", "a block was taken over"),
    ] },
    Exhibit { fault: Switch(Fault::SecondBuilder), rule: "R28", place: "consensus/src/state/one_builder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::later_blocks_and_the_checkpoint_go_only_to_the_holder_of_block_0", "a second builder"),
        Test(Consensus, "log::tests::drop_in::the_leader_lets_no_second_node_build_a_slot", "a second builder"),
    ] },
    Exhibit { fault: Switch(Fault::LoginIgnored), rule: "R28", place: "consensus/src/state/holder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::a_node_that_states_the_builders_id_or_lock_token_with_another_login_is_refused", "another login continues"),
        Test(Chaos, "simulation::drop_in::signing_outlasts_faults_of_l1_and_no_duty_has_two_roots_or_two_builders", "TwoBuilders"),
    ] },
    Exhibit { fault: Switch(Fault::BlockAfterCheckpoint), rule: "R28", place: "consensus/src/state/one_builder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::no_new_block_follows_the_checkpoint", "a block after the checkpoint"),
    ] },
    Exhibit { fault: Switch(Fault::AsksOnAfterRefusal), rule: "R4", place: "node/duties/drop-in/src/companion/dispatch.rs", catchers: &[
        Test(DropIn, "companion::dispatch::tests::one_answer_comes_from_an_asked_replica_and_no_copy_follows_it", "a copy was sent after a final answer"),
    ] },
    Exhibit { fault: Switch(Fault::UpdateMadeUp), rule: "R4", place: "node/duties/drop-in/src/companion/database_port.rs", catchers: &[
        Test(DropIn, "companion::tests::without_any_answer_the_node_gets_an_error_and_keeps_its_connection", "an answer was made up"),
    ] },
    Exhibit { fault: Switch(Fault::LateAnswerReused), rule: "S1", place: "node/duties/drop-in/src/companion/replica.rs", catchers: &[
        Test(DropIn, "companion::tests::a_late_answer_never_reaches_the_next_request", "the answer to another request"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundRootGossiped), rule: "R4", place: "consensus/src/log/accounted.rs", catchers: &[
        Test(Consensus, "log::tests::accounted::a_follower_gossips_only_the_signature_that_its_own_state_binds", "a root that is not bound is never gossiped"),
    ] },
    Exhibit { fault: Switch(Fault::GossipTooEarly), rule: "R4", place: "node/duties/gossip/src/outlet.rs", catchers: &[
        Test(Gossip, "outlet::tests::a_message_leaves_from_half_a_second_after_the_build_start_until_the_end_of_its_slot", "a peer whose clock is behind would reject it"),
    ] },
    Exhibit { fault: Switch(Fault::AttestedUnexecuted), rule: "R16", place: "node/duties/validator/src/check.rs", catchers: &[
        Test(Validator, "check::tests::only_the_checkpoint_that_was_executed_is_attested", "nobody has executed that checkpoint"),
    ] },
    Exhibit { fault: Switch(Fault::EquivocationByArchive), rule: "S1", place: "node/duties/gossip/src/board.rs", catchers: &[
        Test(Gossip, "board::tests::a_second_root_is_an_equivocation_even_under_the_same_archive_root", "another header is another message"),
    ] },
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::super::exhibit::Catcher;
    use super::super::patch::PatchedWorkspace;
    use super::super::rules;
    use super::*;

    fn read(path: &str) -> String {
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)).unwrap()
    }

    #[test]
    fn every_fault_is_shown_once_with_its_switch_where_it_is_said_to_be() {
        let shown: Vec<Fault> = CATALOGUE.iter().filter_map(|exhibit| exhibit.fault.switch()).collect();
        let mut sorted = shown.clone();
        sorted.sort_unstable();
        assert_eq!(sorted, Fault::ALL, "in whatever order, each once");
        for Exhibit { fault, place, catchers, .. } in CATALOGUE {
            match fault {
                Switch(fault) => {
                    assert!(read(place).contains(&format!("Fault::{fault:?}")), "{place} has no switch for {fault:?}")
                }
                Patch(name, _) => {
                    assert!(read(&format!("chaos/patches/{name}.patch")).contains(place), "{name} patches another file")
                }
            }
            // The expected failure text must not be a file name, because any panic in that file would print it.
            let says = |catcher: &Catcher| !catcher.expected_failure().is_empty() && !catcher.expected_failure().ends_with(".rs");
            assert!(!catchers.is_empty() && catchers.iter().all(says), "{fault:?}");
        }
        assert!(shown.len() >= 40, "{} faults", shown.len());
    }

    #[test]
    fn every_patch_applies_to_the_code_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let copy = PatchedWorkspace::new(directory.path()).unwrap();
        for exhibit in CATALOGUE.iter().filter(|exhibit| exhibit.fault.switch().is_none()) {
            copy.patch(exhibit.fault.name()).unwrap();
            let patched = std::fs::read_to_string(directory.path().join("source").join(exhibit.place)).unwrap();
            assert_ne!(patched, read(exhibit.place));
        }
    }

    #[test]
    fn every_safety_rule_is_broken_by_a_fault() {
        let broken: BTreeSet<&str> = CATALOGUE.iter().map(|exhibit| exhibit.rule).collect();
        for rule in (1..=28).map(|number| format!("R{number}")) {
            assert!(broken.contains(&*rule), "{rule}");
        }
    }

    #[test]
    fn the_page_has_the_whole_table() {
        let page = read("chaos/MUSEUM.md");
        let missing: Vec<String> =
            CATALOGUE.iter().map(Exhibit::row).filter(|row| !page.lines().any(|line| line == row)).collect();
        assert!(missing.is_empty(), "put what `chaos museum --list` prints into chaos/MUSEUM.md:\n{}", missing.join("\n"));
        let rules = rules::rows().unwrap();
        let missing: Vec<&String> = rules.iter().filter(|row| !page.lines().any(|line| line == *row)).collect();
        assert!(missing.is_empty(), "put what `chaos museum --list` prints into chaos/MUSEUM.md:\n{missing:#?}");
    }
}
