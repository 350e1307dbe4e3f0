//! The list of all planted faults, each with the rule that it breaks, its location and the tests that must catch it.

use ollin_planted::Fault;

use super::exhibit::Catcher::{DropInSeeds, LastingSeeds, Seeds as Simulated, Test};
use super::exhibit::Planting::{Patch, Switch};
use super::exhibit::Suite::{
    AdminService, Builder, Chaos, Clock, Consensus, DropIn, Evidence, Gossip, Guard, GuardTests, Keystore, KeystoreTests,
    LeaderPolicy, Model, Publisher, Sequencer, Validator,
};
use super::exhibit::{Exhibit, Seeds};

/// All planted faults, grouped by the component that they break.
#[rustfmt::skip]
pub(crate) const CATALOGUE: &[Exhibit] = &[
    Exhibit { fault: Patch("conflict-granted", "a claim is granted although its duty is bound to a different signing root"), rule: "S1", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::a_bound_duty_refuses_another_root_and_regrants_its_own", "right: Refused(Conflict"),
    ] },
    Exhibit { fault: Patch("conflict-without-payload", "the refusal of a conflicting claim does not return the payload that the duty is bound to"), rule: "R14", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::a_conflicting_claim_is_refused_with_the_payload_of_the_first_claim", "left: None"),
    ] },
    Exhibit { fault: Patch("payload-replaced", "a repeated claim for the same signing root overwrites the stored payload"), rule: "R15", place: "slashing-guard/src/register.rs", catchers: &[
        Test(GuardTests, "claim::a_later_claim_for_the_same_root_does_not_replace_the_stored_payload", "left: Some([115, 101, 99, 111, 110, 100])"),
    ] },
    Exhibit { fault: Patch("no-floor", "new duties are bound in slots at or below the floor"), rule: "R7", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "line::a_new_duty_at_or_below_the_floor_slot_is_refused", "BelowFloor"),
    ] },
    Exhibit { fault: Patch("floor-falls", "a command can lower the floor"), rule: "S3", place: "slashing-guard/src/guard/line.rs", catchers: &[
        Test(GuardTests, "line::the_floor_and_watermark_slots_never_decrease", "right: (Some(Slot(300)), Some(Slot(500)))"),
    ] },
    Exhibit { fault: Patch("closed-stays-claimable", "a duty that is already bound is still granted after its slot was closed"), rule: "R7", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "line::every_claim_up_to_the_closed_slot_is_refused_even_for_a_bound_root", "Closed"),
    ] },
    Exhibit { fault: Patch("watermark-from-lying-l1", "the watermark follows the finality that L1 reports, even past the newest bound slot"), rule: "R19", place: "slashing-guard/src/guard/line.rs", catchers: &[
        Test(GuardTests, "line::the_watermark_is_capped_at_a_fixed_distance_behind_the_newest_bound_slot", "left: Some(Slot(18446744073709551615))"),
    ] },
    Exhibit { fault: Patch("grant-below-watermark", "the guard skips the watermark check, which refuses claims in slots whose records were deleted"), rule: "S3", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "line::raising_the_watermark_deletes_the_duties_at_that_slot_and_refuses_their_claims", "BelowWatermark"),
    ] },
    Exhibit { fault: Patch("grant-while-sealed", "claims are granted before the cluster's setup is complete"), rule: "R9", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "entry::the_guard_refuses_every_claim_until_it_is_opened", "Sealed"),
    ] },
    Exhibit { fault: Patch("import-after-open", "a signing history can be imported after the cluster's setup is complete"), rule: "R9", place: "slashing-guard/src/guard/entry.rs", catchers: &[
        Test(GuardTests, "entry::the_setup_commands_bind_import_and_open_are_accepted_only_once_and_in_that_order", "OutOfOrder"),
    ] },
    Exhibit { fault: Patch("import-in-part", "an import with two signing roots for one duty is accepted instead of refused"), rule: "R9", place: "slashing-guard/src/guard/entry.rs", catchers: &[
        Test(GuardTests, "entry::an_import_with_two_roots_for_one_duty_is_rejected_entirely", "ImportConflict"),
    ] },
    Exhibit { fault: Patch("open-lowers-stop-line", "completing the cluster's setup lowers the floor below the stop line of an import"), rule: "R9", place: "slashing-guard/src/guard/entry.rs", catchers: &[
        Test(Guard, "interchange::tests::an_import_blocks_new_duties_up_to_the_last_slot_of_the_previous_signer", "right: Some(Slot(30))"),
    ] },
    Exhibit { fault: Patch("added-without-floor", "an attester that is added to a running cluster gets no floor of its own"), rule: "R9", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::the_floor_slot_of_an_added_attester_does_not_affect_other_attesters", "BelowFloor"),
    ] },
    Exhibit { fault: Patch("release-revoked", "releasing an attester a second time changes the last slot in which it may sign"), rule: "R9", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::a_released_attester_cannot_be_added_again_or_given_a_different_last_slot", "Released"),
    ] },
    Exhibit { fault: Patch("grant-after-release", "a released attester is granted duties after the last slot in which it may sign"), rule: "R9", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::a_released_attester_is_granted_nothing_after_its_last_slot", "Released"),
    ] },
    Exhibit { fault: Patch("bound-both-ways", "duties of a native attester are granted to official nodes, and the reverse"), rule: "R26", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::a_claim_is_refused_unless_its_native_or_drop_in_mode_matches_the_attester", "OtherUsage"),
    ] },
    Exhibit { fault: Patch("evidence-ignored", "an attester is not frozen when someone else signs with its key"), rule: "R10", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::a_signature_made_outside_the_cluster_freezes_only_the_attester_that_signed", "Frozen"),
    ] },
    Exhibit { fault: Patch("frozen-stays-claimable", "the guard grants duties of a frozen attester, even those that were bound before the freeze"), rule: "R10", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::a_frozen_attester_is_refused_even_for_an_already_bound_root", "Frozen"),
    ] },
    Exhibit { fault: Patch("thawed-stays-claimable", "an unfrozen attester is granted bound duties at or below the floor that the unfreeze set"), rule: "R10", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "roster::an_unfrozen_attester_is_refused_up_to_its_new_floor_even_for_a_bound_root", "Thawed"),
    ] },
    Exhibit { fault: Patch("answered-too-low", "an unfreeze can set the attester's floor below the slot of the foreign signature or of a bound duty"), rule: "R10", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::unfreezing_raises_the_floor_to_cover_the_foreign_signature_and_all_bound_duties", "right: Refused(Thawed"),
    ] },
    Exhibit { fault: Patch("later-evidence-answered", "an unfreeze is accepted although the other signer has signed again since the operator checked"), rule: "R10", place: "slashing-guard/src/guard/roster.rs", catchers: &[
        Test(GuardTests, "roster::unfreezing_is_rejected_unless_it_names_the_slot_of_the_latest_foreign_signature", "right: Rejected(OtherEvidence"),
    ] },
    Exhibit { fault: Patch("snapshot-unchecked", "a snapshot of the guard is loaded without verifying its checksum or its canonical encoding"), rule: "S7", place: "slashing-guard/src/snapshot.rs", catchers: &[
        Test(GuardTests, "snapshot::a_snapshot_with_any_single_flipped_bit_is_rejected", "bit 0 of byte"),
    ] },
    Exhibit { fault: Patch("map-order-in-apply", "the claims in a log entry are decided in the random order of a hash map"), rule: "S5", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::claims_in_one_log_entry_are_decided_in_order", "right: [Granted { newly_bound: true }, Refused(Conflict"),
    ] },
    Exhibit { fault: Patch("wall-clock-in-rule", "the verdict on a claim depends on the replica's wall clock"), rule: "S5", place: "slashing-guard/src/guard/claim.rs", catchers: &[
        Test(GuardTests, "claim::claims_in_one_log_entry_are_decided_in_order", "Sealed"),
    ] },
    Exhibit { fault: Switch(Fault::LeaderByMemory), rule: "R1", place: "consensus/src/store/log_store.rs", catchers: &[
        Test(Consensus, "store::tests::a_replicas_committed_vote_for_itself_is_read_as_uncommitted_after_a_restart", "left: (LeaderId { term: 17, voted_for: RaftId(7) }, true)"),
    ] },
    Exhibit { fault: Switch(Fault::ActsBeforeBarrier), rule: "R3", place: "consensus/src/primitives/role.rs", catchers: &[
        Test(Consensus, "primitives::role::tests::a_leader_starts_duties_only_after_applying_the_barrier_entry_of_its_own_term", "an entry of an earlier term proves nothing"),
    ] },
    Exhibit { fault: Switch(Fault::ContentsNotCompared), rule: "R2", place: "consensus/src/primitives/chain.rs", catchers: &[
        Test(Consensus, "primitives::chain::tests::logs_diverge_only_if_their_hashes_differ_at_the_same_term_and_index", "index.contradicts("),
        Test(Consensus, "log::tests::intruder::a_replica_refuses_diverged_peers_and_halts_once_two_of_three_voters_diverge", "on an `Ok` value: Hello"),
        Test(Consensus, "log::tests::a_diverged_follower_halts_and_the_others_close_begun_slots_and_keep_granting", "did not come true in time"),
    ] },
    Exhibit { fault: Switch(Fault::UnheardLogOutlives), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_jumps_far_ahead_in_term_when_it_gives_up_on_a_missing_voter", "it may be some terms further"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedEntryTaken), rule: "R2", place: "consensus/src/transport/server.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::a_replica_halts_if_a_later_leader_would_overwrite_an_applied_entry", "the request was refused: panicked"),
    ] },
    Exhibit { fault: Switch(Fault::OutvotedHistoryKept), rule: "R2", place: "consensus/src/transport/divergence.rs", catchers: &[
        Test(Consensus, "transport::divergence::tests::divergence_is_fatal_if_the_agreeing_voters_lack_a_quorum_in_any_configuration", "prevails("),
        Test(Consensus, "log::tests::a_diverged_follower_halts_and_the_others_close_begun_slots_and_keep_granting", "did not come true in time"),
    ] },
    Exhibit { fault: Switch(Fault::DissentWithoutClosing), rule: "R7", place: "consensus/src/transport/peers.rs", catchers: &[
        Test(Consensus, "log::tests::a_diverged_follower_halts_and_the_others_close_begun_slots_and_keep_granting", "did not come true in time"),
    ] },
    Exhibit { fault: Switch(Fault::EntryUnverified), rule: "R2", place: "consensus/src/state/entry.rs", catchers: &[
        Test(Consensus, "state::entry::tests::a_corrupted_truncated_or_misplaced_log_entry_is_refused", "changed at"),
    ] },
    Exhibit { fault: Switch(Fault::ChainBreakUnnoticed), rule: "R2", place: "consensus/src/store/database.rs", catchers: &[
        Test(Consensus, "store::tests::opening_a_store_detects_a_forged_or_missing_log_entry", "Broken"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedOnOtherHistory), rule: "R2", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "store::tests::applying_an_entry_out_of_order_halts_the_replica", "apply(skipped).await.is_err()"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedTwice), rule: "S5", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "state::tests::applying_an_unknown_command_or_a_repeated_entry_fails_and_leaves_the_state_unchanged", "ApplyError::Repeated"),
    ] },
    Exhibit { fault: Switch(Fault::UnknownCommandSkipped), rule: "R13", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "state::tests::applying_an_unknown_command_or_a_repeated_entry_fails_and_leaves_the_state_unchanged", "ApplyError::Command"),
        Test(Model, "state::the_state_machine_returns_the_expected_reply_to_every_scripted_command", "r13-unknown-command"),
    ] },
    Exhibit { fault: Switch(Fault::UnknownVersionApplied), rule: "R13", place: "consensus/src/state.rs", catchers: &[
        Test(Consensus, "state::tests::a_rules_upgrade_entry_fails_on_an_old_release_and_applies_identically_on_new_ones", "Upgraded"),
        Test(Consensus, "log::tests::upgrade::an_old_release_cannot_start_or_join_after_the_rules_version_is_raised", "the old program goes on"),
        Test(Model, "state::the_state_machine_returns_the_expected_reply_to_every_scripted_command", "r13-unknown-version"),
    ] },
    Exhibit { fault: Switch(Fault::UpgradeOfSome), rule: "R13", place: "consensus/src/primitives/rules/upgrade.rs", catchers: &[
        Test(Consensus, "primitives::rules::upgrade::tests::a_refused_rules_upgrade_lists_the_outdated_or_unresponsive_members", "Raise"),
        Test(Consensus, "log::tests::upgrade::the_rules_version_is_raised_only_when_every_member_supports_it", "Ok(Upgraded"),
    ] },
    Exhibit { fault: Switch(Fault::PlainCancellationTooEarly), rule: "R13", place: "consensus/src/state/attempt.rs", catchers: &[
        Test(Publisher, "publisher::tests::a_plain_transaction_in_the_pool_is_cancelled_once_all_members_know_how", "could not decode the entry"),
    ] },
    Exhibit { fault: Switch(Fault::SnapshotOfOtherHistory), rule: "R2", place: "consensus/src/store/machine.rs", catchers: &[
        Test(Consensus, "store::tests::a_snapshot_survives_reopening_and_installing_a_diverged_one_halts_the_replica", "install_snapshot(&meta, other"),
    ] },
    Exhibit { fault: Switch(Fault::SealUnchecked), rule: "S7", place: "consensus/src/primitives/checksummed.rs", catchers: &[
        Test(Consensus, "primitives::checksummed::tests::a_corrupted_truncated_or_extended_checksummed_value_is_refused", "changed at"),
    ] },
    Exhibit { fault: Switch(Fault::SyncSkipped), rule: "R5", place: "consensus/src/store/sync.rs", catchers: &[
        Test(Consensus, "store::tests::acknowledged_entries_and_votes_survive_a_crash", "an entry that a crash forgets"),
        Simulated(Seeds { end: 60 }, "S2:"),
    ] },
    Exhibit { fault: Switch(Fault::VoteNotSynced), rule: "R5", place: "consensus/src/store/log_store.rs", catchers: &[
        Test(Consensus, "store::tests::acknowledged_entries_and_votes_survive_a_crash", "a vote that a crash forgets"),
    ] },
    Exhibit { fault: Switch(Fault::FailedSyncIgnored), rule: "R5", place: "consensus/src/store/sync.rs", catchers: &[
        Test(Consensus, "store::tests::saving_a_vote_keeps_failing_on_a_disk_that_cannot_sync", "no later sync is believed"),
    ] },
    Exhibit { fault: Switch(Fault::PointInTimeWal), rule: "R5", place: "consensus/src/store/options.rs", catchers: &[
        Test(Consensus, "store::tests::a_store_with_corruption_in_the_middle_of_its_write_ahead_log_fails_to_open", "opened with a log that ends at"),
    ] },
    Exhibit { fault: Patch("grant-from-replay", "a duty that is already bound is granted without committing a new claim from this process"), rule: "R3", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::tests::a_bound_duty_is_granted_again_for_the_same_root_and_refused_for_another", "Ok([Ok(Grant"),
    ] },
    Exhibit { fault: Patch("grant-from-verdict", "a positive verdict becomes a grant without checking that this replica's applied state binds the root"), rule: "R3", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::claim::tests::a_grant_requires_the_local_state_to_bind_the_claimed_signing_root", "another root is bound"),
    ] },
    Exhibit { fault: Switch(Fault::WaiterByIndex), rule: "R3", place: "consensus/src/log/writer.rs", catchers: &[
        Test(Consensus, "log::writer::tests::a_proposal_counts_as_lost_if_another_proposal_is_applied_at_its_log_index", "another proposal took its place"),
    ] },
    Exhibit { fault: Patch("signing-on-unknown", "a claim is granted although it is unknown whether its log entry was committed"), rule: "S2", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::tests::without_a_quorum_a_claim_ends_at_its_deadline_and_nothing_is_granted", "Ok([Ok(Grant"),
    ] },
    Exhibit { fault: Switch(Fault::ClaimTooEarly), rule: "R7", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::tests::invalid_or_too_early_claims_are_refused_without_a_log_entry", "ClaimRejection::TooEarly"),
    ] },
    Exhibit { fault: Switch(Fault::AttemptByFollower), rule: "R4", place: "consensus/src/log/attempts.rs", catchers: &[
        Test(Consensus, "log::tests::publishing::an_l1_attempt_needs_a_bound_bundle_and_is_resumed_by_the_next_leader", "only who acts sends"),
    ] },
    Exhibit { fault: Switch(Fault::NoRollCall), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::a_replica_without_its_anchor_file_waits_for_both_peers_and_closes_no_slots", "it does not know what it has forgotten"),
        Simulated(Seeds { end: 60 }, "S6:"),
    ] },
    Exhibit { fault: Switch(Fault::RollCallOfQuorum), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_among_three_voters_waits_for_both_other_voters", "may have committed what 2 lags behind"),
    ] },
    Exhibit { fault: Switch(Fault::TermNotRaised), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::recovery_raises_the_term_durably_by_voting_for_an_unused_raft_id", "it may have voted in term"),
    ] },
    Exhibit { fault: Switch(Fault::EntryNotAwaited), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_among_three_voters_waits_for_both_other_voters", "the highest of both"),
    ] },
    Exhibit { fault: Switch(Fault::LearnerAwaited), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_does_not_wait_for_an_entry_that_only_a_learner_holds", "no voter would ever lead again"),
    ] },
    Exhibit { fault: Switch(Fault::AppliedMembershipTold), rule: "R6", place: "consensus/src/transport/server.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::a_roll_call_response_includes_a_membership_that_is_logged_but_not_applied", "Raft counts by it already"),
    ] },
    Exhibit { fault: Switch(Fault::ShortLogVotedFor), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::a_recovered_replica_refuses_to_vote_for_a_candidate_behind_its_catch_up_target", "!recovery.may_vote_for"),
    ] },
    Exhibit { fault: Switch(Fault::CampaignWhileBehind), rule: "R6", place: "consensus/src/log/rejoin.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::a_recovered_replica_campaigns_only_after_its_log_has_caught_up", "it campaigns with a shorter log"),
    ] },
    Exhibit { fault: Switch(Fault::AnswersWhileRecovering), rule: "R6", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::a_replica_without_its_anchor_file_waits_for_both_peers_and_closes_no_slots", "it takes no part any more"),
    ] },
    Exhibit { fault: Switch(Fault::RecoveringCounted), rule: "R8", place: "consensus/src/transport/frame.rs", catchers: &[
        Test(Consensus, "transport::network::tests::an_append_response_from_a_superseded_process_is_treated_as_a_network_error", "the answer counts"),
        Test(Consensus, "log::tests::recovery::a_replica_without_its_anchor_file_waits_for_both_peers_and_closes_no_slots", "an `Ok` value: Vote"),
    ] },
    Exhibit { fault: Switch(Fault::AnchorWhileOwed), rule: "R6", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::the_anchor_is_removed_while_slots_must_be_closed_or_the_log_must_catch_up", "a restart must not excuse it"),
    ] },
    Exhibit { fault: Switch(Fault::RollbackBelieved), rule: "R6", place: "consensus/src/recovery/anchor.rs", catchers: &[
        Test(Consensus, "recovery::anchor::tests::the_anchor_file_accepts_a_current_store_and_detects_a_rolled_back_or_diverged_one", "right: Broken"),
        Test(Consensus, "log::tests::recovery::a_rolled_back_store_is_detected_by_the_anchor_file_or_by_the_other_replicas", "is not the one that its last process left"),
        Simulated(Seeds { end: 60 }, "S6:"),
    ] },
    Exhibit { fault: Switch(Fault::ExchangeBelieved), rule: "R6", place: "consensus/src/recovery/anchor.rs", catchers: &[
        Test(Consensus, "recovery::anchor::tests::a_store_without_the_anchors_boot_nonce_counts_as_swapped_even_with_a_longer_log", "right: Exchanged"),
        Test(Consensus, "log::tests::recovery::a_restored_store_that_lacks_the_last_boot_nonce_is_refused", "`None` value"),
    ] },
    Exhibit { fault: Switch(Fault::LastProcessIgnored), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_refuses_a_store_that_lacks_a_boot_nonce_known_to_a_peer_with_a_log", "whatever it holds"),
    ] },
    Exhibit { fault: Switch(Fault::StrangeLogBelieved), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_is_doubtful_if_no_voter_knows_a_previous_process_of_the_store", "it may be of a cluster before"),
    ] },
    Exhibit { fault: Switch(Fault::UnusedVoterBelieved), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_is_doubtful_if_another_voter_has_an_empty_log", "it has lost its store"),
    ] },
    Exhibit { fault: Switch(Fault::AnchorOfEarlierBoot), rule: "R6", place: "consensus/src/recovery/anchor.rs", catchers: &[
        Test(Consensus, "recovery::anchor::tests::an_anchor_file_that_is_corrupt_or_predates_a_reboot_is_ignored", "right: Unknown"),
    ] },
    Exhibit { fault: Switch(Fault::HeardPromiseIgnored), rule: "R6", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::a_store_is_refused_as_rolled_back_if_a_peer_saw_it_hold_a_longer_log", "taken back"),
    ] },
    Exhibit { fault: Switch(Fault::WipedIsFresh), rule: "R6", place: "consensus/src/transport/admission.rs", catchers: &[
        Test(Consensus, "transport::admission::tests::an_empty_store_joins_under_a_reserved_raft_id_and_is_refused_if_the_id_is_taken", "Wiped"),
    ] },
    Exhibit { fault: Switch(Fault::IdGivenTwice), rule: "R6", place: "consensus/src/membership/id_registry.rs", catchers: &[
        Test(Consensus, "membership::id_registry::tests::a_reserved_raft_id_is_its_log_index_or_else_the_next_id_above_all_used_ones", "70 was a member's"),
    ] },
    Exhibit { fault: Switch(Fault::IdTakenTwice), rule: "R6", place: "consensus/src/membership/id_registry.rs", catchers: &[
        Test(Consensus, "membership::id_registry::tests::only_one_store_can_enlist_under_a_reserved_raft_id", "Taken"),
    ] },
    Exhibit { fault: Switch(Fault::NoDoubt), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_is_doubtful_if_another_voter_is_recovering_or_doubtful", "Recovering"),
        Test(Consensus, "log::tests::recovery::after_all_hosts_reboot_begun_slots_are_closed_before_any_claim_is_granted", "even what is bound"),
    ] },
    Exhibit { fault: Switch(Fault::ExcusedWithoutDoubt), rule: "R7", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "recovery::roll_call::tests::recovery_proceeds_without_an_excused_voter_but_is_doubtful", "case.terms().doubtful"),
    ] },
    Exhibit { fault: Switch(Fault::DemandsForgotten), rule: "R7", place: "consensus/src/recovery/status.rs", catchers: &[
        Test(Consensus, "recovery::status::tests::a_demand_to_close_slots_stays_open_until_it_is_settled_for_the_same_process", "right: [Incarnation { raft_id: RaftId(3), boot: 31 }]"),
        Test(Consensus, "log::tests::recovery::after_all_hosts_reboot_begun_slots_are_closed_before_any_claim_is_granted", "even what is bound"),
    ] },
    Exhibit { fault: Switch(Fault::DoubtNotSent), rule: "R7", place: "consensus/src/transport/peers.rs", catchers: &[
        Test(Consensus, "transport::peers::tests::frames_carry_pending_demands_to_close_slots_to_other_replicas", "with votes, entries and answers alike"),
    ] },
    Exhibit { fault: Switch(Fault::DoubtNotAdopted), rule: "R7", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::a_peers_demand_to_close_slots_sets_the_status_to_doubtful_until_it_is_settled", "doubts too"),
    ] },
    Exhibit { fault: Switch(Fault::DoubtHidden), rule: "R7", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::a_peers_demand_to_close_slots_sets_the_status_to_doubtful_until_it_is_settled", "and says so"),
    ] },
    Exhibit { fault: Switch(Fault::GrantBeforeClosing), rule: "R7", place: "consensus/src/log/claim.rs", catchers: &[
        Test(Consensus, "log::claim::tests::no_claim_is_granted_while_a_demand_to_close_slots_is_pending", "may be about to be closed"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesByOldClock), rule: "R7", place: "consensus/src/log/horizon.rs", catchers: &[
        Test(Consensus, "log::horizon::tests::a_slot_limit_exceeds_all_known_slots_and_needs_a_fresh_undisputed_time", "this process was paused"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesTooLow), rule: "R7", place: "consensus/src/log/horizon.rs", catchers: &[
        Test(Consensus, "log::horizon::tests::a_slot_limit_exceeds_all_known_slots_and_needs_a_fresh_undisputed_time", "another replica's clock was ahead"),
    ] },
    Exhibit { fault: Switch(Fault::CreationWithoutFloor), rule: "R9", place: "consensus/src/log/create.rs", catchers: &[
        Test(Consensus, "log::tests::a_bound_duty_is_granted_again_for_the_same_root_and_refused_for_another", "BelowFloor"),
    ] },
    Exhibit { fault: Switch(Fault::CreationOfSome), rule: "R9", place: "consensus/src/log/create.rs", catchers: &[
        Test(Consensus, "log::tests::claims_fail_before_cluster_creation_and_creation_needs_every_replica", "Ok(())"),
    ] },
    Exhibit { fault: Switch(Fault::RecoveredWithoutClosing), rule: "R12", place: "consensus/src/recovery/roll_call.rs", catchers: &[
        Test(Consensus, "log::tests::survivor::a_cluster_recovered_from_one_survivor_keeps_bound_duties_and_closes_begun_slots", "its first start demands a closing"),
    ] },
    Exhibit { fault: Switch(Fault::RecoveredBesideQuorum), rule: "R12", place: "consensus/src/offline/survivor.rs", catchers: &[
        Test(Consensus, "log::tests::survivor::survivor_recovery_refuses_a_live_quorum_unconfirmed_losses_and_unusable_stores", "on an `Ok` value: Recovered"),
    ] },
    Exhibit { fault: Switch(Fault::RetiredIgnored), rule: "R12", place: "consensus/src/transport/client.rs", catchers: &[
        Test(Consensus, "log::tests::survivor::a_replica_halts_as_retired_only_if_the_real_survivor_reports_its_cluster_retired", "shared.halt.is_halted()"),
    ] },
    Exhibit { fault: Switch(Fault::FloorWithoutMargin), rule: "R7", place: "consensus/src/log/horizon.rs", catchers: &[
        Test(Consensus, "log::horizon::tests::a_slot_limit_exceeds_all_known_slots_and_needs_a_fresh_undisputed_time", "may be a slot ahead"),
    ] },
    Exhibit { fault: Switch(Fault::ClockAgainstL1), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "tests::the_latest_slot_uses_the_later_of_wall_and_l1_time_and_is_unknown_if_they_diverge", "L1 lags, or the clock jumped"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesByBorrowedTime), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "verified_clock::tests::time_from_another_replica_is_used_only_for_claims_and_only_until_l1_verifies_the_clock", "slots are closed by a borrowed time"),
        Test(Chaos, "simulation::drop_in::scripts::restored_hosts_sign_nothing_twice_if_one_of_them_reaches_an_endpoint_with_the_true_time", "two roots"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesDespiteEndpointAhead), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "verified_clock::tests::an_l1_endpoint_with_future_timestamps_blocks_claims_unless_live_endpoints_outnumber_it", "slots are closed beside"),
        Test(Chaos, "simulation::drop_in::scripts::restored_hosts_sign_nothing_twice_if_one_of_them_reaches_an_endpoint_with_the_true_time", "two roots"),
    ] },
    Exhibit { fault: Switch(Fault::BorrowsPastTime), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "verified_clock::tests::time_from_another_replica_is_refused_if_it_contradicts_the_wall_clock_log_or_l1", "the time is behind the log"),
    ] },
    Exhibit { fault: Switch(Fault::OldHeadVerifies), rule: "R7", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Clock, "verified_clock::tests::an_endpoint_that_alternates_between_old_blocks_gives_no_undisputed_time_to_a_clock_that_was_set_back", "an old block gives an undisputed time"),
    ] },
    Exhibit { fault: Switch(Fault::LaggingLimitKept), rule: "R36", place: "node/chain/clock/src/lagging_limit.rs", catchers: &[
        Test(Chaos, "simulation::slow_cluster::tests::a_slow_cluster_corrects_a_lagging_floor_although_only_a_rebooted_follower_gets_the_right_time", "last slot is open"),
    ] },
    Exhibit { fault: Switch(Fault::LimitsLostAtRestart), rule: "R36", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Chaos, "simulation::slow_cluster::tests::a_slow_cluster_corrects_a_lagging_floor_although_only_a_rebooted_follower_gets_the_right_time", "last slot is open"),
    ] },
    Exhibit { fault: Switch(Fault::LimitsNotShared), rule: "R36", place: "consensus/src/log/slot_limit.rs", catchers: &[
        Test(Chaos, "simulation::slow_cluster::tests::a_slow_cluster_corrects_a_lagging_floor_although_only_a_rebooted_follower_gets_the_right_time", "last slot is open"),
    ] },
    Exhibit { fault: Switch(Fault::LimitsUncheckedWithoutL1), rule: "R36", place: "node/chain/clock/src/lagging_limit.rs", catchers: &[
        Test(Chaos, "simulation::drop_in::scripts::a_floor_from_a_lagging_leader_is_corrected_while_l1_is_late_for_the_right_clocks", "no slot is closed"),
        Test(Chaos, "simulation::slow_cluster::tests::a_slow_cluster_corrects_the_floor_of_a_lagging_leader_while_l1_is_late", "no slot is closed"),
    ] },
    Exhibit { fault: Switch(Fault::OutvotedTimeKept), rule: "R36", place: "node/chain/clock/src/verified_clock.rs", catchers: &[
        Test(Chaos, "simulation::drop_in::scripts::a_follower_whose_clocks_drift_ahead_costs_no_slot_with_or_without_l1", "the key is not added"),
        LastingSeeds(0..20, "V4:"),
        Test(Chaos, "simulation::slow_cluster::tests::a_slow_cluster_outvotes_a_follower_whose_clocks_drift_ahead", "the key is not added"),
    ] },
    Exhibit { fault: Switch(Fault::LimitMadeYounger), rule: "R36", place: "consensus/src/recovery/recent_limits.rs", catchers: &[
        Test(Chaos, "simulation::drop_in::scripts::a_follower_whose_machine_is_paused_after_a_floor_costs_no_slot", "no claim was lost"),
        LastingSeeds(0..20, "V4:"),
        Test(Chaos, "simulation::slow_cluster::tests::a_slow_cluster_closes_nothing_for_a_follower_whose_machine_is_paused_after_a_floor", "no claim was lost"),
    ] },
    Exhibit { fault: Switch(Fault::ClockJumpForgotten), rule: "R38", place: "consensus/src/recovery/boot_record.rs", catchers: &[
        Test(Chaos, "simulation::drop_in::scripts::hosts_that_are_restored_with_their_memory_close_the_forgotten_slots_in_whatever_order_their_clocks_are_stepped", "Forgotten"),
    ] },
    Exhibit { fault: Switch(Fault::GrantsAfterClockJump), rule: "R38", place: "node/chain/clock/src/clock_jump.rs", catchers: &[
        Test(Chaos, "simulation::drop_in::scripts::hosts_that_are_restored_with_their_memory_close_the_forgotten_slots_in_whatever_order_their_clocks_are_stepped", "Forgotten"),
    ] },
    Exhibit { fault: Switch(Fault::BootRecordLostAtRestart), rule: "R38", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Chaos, "simulation::drop_in::scripts::hosts_that_are_restored_with_their_memory_close_the_forgotten_slots_in_whatever_order_their_clocks_are_stepped", "Forgotten"),
        Test(Chaos, "simulation::drop_in::scripts::hosts_that_are_restored_with_their_old_clocks_outwait_the_forgotten_slots", "TwoRoots"),
    ] },
    Exhibit { fault: Switch(Fault::NoWaitAfterBoot), rule: "R39", place: "consensus/src/recovery/boot_record.rs", catchers: &[
        Test(Chaos, "simulation::drop_in::scripts::hosts_that_are_restored_with_their_old_clocks_outwait_the_forgotten_slots", "before its wait is over"),
    ] },
    Exhibit { fault: Switch(Fault::RefusesByUnconfirmedTime), rule: "V", place: "node/duties/drop-in/src/claim_service/availability.rs", catchers: &[
        LastingSeeds(0..20, "V4: a punctual claim"),
    ] },
    Exhibit { fault: Switch(Fault::InactiveLeaderStays), rule: "V", place: "consensus/src/transport/network.rs", catchers: &[
        LastingSeeds(190..200, "V4: the signing pauses"),
    ] },
    Exhibit { fault: Switch(Fault::PaceFixed), rule: "V", place: "consensus/src/pace/estimate.rs", catchers: &[
        Test(Chaos, "simulation::slow_cluster::tests::a_slow_cluster_signs_at_the_stated_limits", "SlowClusterStops"),
    ] },
    Exhibit { fault: Switch(Fault::LeaderJudgedByOldPace), rule: "V", place: "consensus/src/pace/estimate.rs", catchers: &[
        Test(Chaos, "simulation::faulty_host::tests::a_slow_spell_of_all_hosts_does_not_keep_a_leader_that_half_fails_afterwards", "LongPause"),
    ] },
    Exhibit { fault: Switch(Fault::OneHostSetsPace), rule: "V", place: "consensus/src/pace/estimate.rs", catchers: &[
        Test(Consensus, "pace::estimate::tests::one_host_raises_no_pace", "another host is slow"),
    ] },
    Exhibit { fault: Switch(Fault::SpareEndpointDeposes), rule: "V", place: "node/duties/leader-policy/src/selector.rs", catchers: &[
        LastingSeeds(25..35, "hands over for a spare L1 endpoint"),
    ] },
    Exhibit { fault: Switch(Fault::FirstFailureWaits), rule: "V", place: "node/duties/leader-policy/src/fitness/decide.rs", catchers: &[
        Test(LeaderPolicy, "fitness::tests::earlier_hand_overs_do_not_hold_back_a_leader_that_becomes_unable_for_the_first_time", "the first failure waits"),
    ] },
    Exhibit { fault: Switch(Fault::LocalRefusalIsFinal), rule: "V", place: "node/duties/drop-in/src/companion/dispatch.rs", catchers: &[
        LastingSeeds(0..10, "V4: a punctual claim"),
    ] },
    Exhibit { fault: Switch(Fault::SilentHolderKept), rule: "V", place: "node/duties/drop-in/src/claim_service/insert.rs", catchers: &[
        DropInSeeds(0..10, "from its silent holder"),
    ] },
    Exhibit { fault: Switch(Fault::UnreachedLeaderStays), rule: "V", place: "node/duties/leader-policy/src/leader_progress.rs", catchers: &[
        LastingSeeds(20..30, "V4: the signing pauses"),
    ] },
    Exhibit { fault: Switch(Fault::StuckLeaderStays), rule: "V", place: "node/duties/leader-policy/src/leader_progress.rs", catchers: &[
        Test(Chaos, "simulation::faulty_host::tests::a_leader_behind_a_firewall_or_a_small_mtu_gives_way_once_and_such_a_follower_deposes_nobody", "LongPause"),
    ] },
    Exhibit { fault: Switch(Fault::SecondProcessServed), rule: "R8", place: "consensus/src/transport/peers.rs", catchers: &[
        Test(Consensus, "transport::peers::tests::a_members_new_process_is_trusted_only_once_confirmed_at_the_members_address", "right: Other"),
    ] },
    Exhibit { fault: Switch(Fault::NoDialBack), rule: "R8", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::raft_requests_are_refused_from_a_process_that_is_not_at_the_members_address", "granted: true"),
    ] },
    Exhibit { fault: Switch(Fault::DialBackOfVotesOnly), rule: "R8", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::recovery::raft_requests_are_refused_from_a_process_that_is_not_at_the_members_address", "Append(Success)"),
    ] },
    Exhibit { fault: Switch(Fault::PausedProcessServed), rule: "R8", place: "consensus/src/recovery/member_boot_history.rs", catchers: &[
        Test(Consensus, "transport::peers::tests::frames_from_a_superseded_process_are_refused_unless_it_is_recovering", "although both have promised the same"),
        Test(Consensus, "log::tests::intruder::a_paused_process_halts_on_resuming_if_a_copy_has_taken_over_its_raft_id", "unwrap_err"),
        Test(Chaos, "simulation::tests::invariants_hold_when_a_paused_replica_resumes_and_the_peer_that_saw_its_clone_has_restarted", "TwoRoots"),
    ] },
    Exhibit { fault: Switch(Fault::MovedToCopy), rule: "R8", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::an_address_change_requires_the_members_only_process_to_answer_at_the_new_address", "runs_twice"),
    ] },
    Exhibit { fault: Switch(Fault::PartNotAnnounced), rule: "R8", place: "consensus/src/log/rejoin.rs", catchers: &[
        Test(Chaos, "simulation::tests::invariants_hold_when_a_paused_replica_resumes_and_a_peer_was_partitioned_from_its_clone", "TwoRoots"),
    ] },
    Exhibit { fault: Switch(Fault::SuccessionForgotten), rule: "R8", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Chaos, "simulation::tests::invariants_hold_when_a_paused_replica_resumes_and_the_peer_that_saw_its_clone_has_restarted", "TwoRoots"),
        Test(Consensus, "recovery::recover::tests::superseded_processes_are_learned_from_the_anchor_and_from_roll_call_responses", "when 21 was heard"),
    ] },
    Exhibit { fault: Switch(Fault::SuccessionNotTold), rule: "R8", place: "consensus/src/recovery/recover.rs", catchers: &[
        Test(Consensus, "recovery::recover::tests::superseded_processes_are_learned_from_the_anchor_and_from_roll_call_responses", "was told"),
    ] },
    Exhibit { fault: Switch(Fault::CopyUnnoticed), rule: "R8", place: "consensus/src/recovery/marker.rs", catchers: &[
        Test(Consensus, "recovery::marker::tests::the_marker_file_detects_a_copied_data_directory", "the copy is taken for the original"),
        Test(Consensus, "log::tests::recovery::a_copy_of_a_data_directory_is_refused", "the copy is opened"),
    ] },
    Exhibit { fault: Switch(Fault::StoreOfOther), rule: "R8", place: "consensus/src/store/database.rs", catchers: &[
        Test(Consensus, "store::tests::a_store_of_another_replica_or_cluster_is_refused", "opened the store of"),
    ] },
    Exhibit { fault: Switch(Fault::DirectoryShared), rule: "R8", place: "consensus/src/store/directory.rs", catchers: &[
        Test(Consensus, "store::directory::tests::a_directory_lock_is_exclusive_and_its_error_names_the_holders_pid", "on an `Ok` value: DirectoryLock"),
    ] },
    Exhibit { fault: Switch(Fault::WitnessActs), rule: "R11", place: "consensus/src/log/role_loop.rs", catchers: &[
        Test(Consensus, "log::tests::members::a_witness_counts_towards_the_quorum_but_never_grants_a_claim", "the witness acted"),
    ] },
    Exhibit { fault: Switch(Fault::WitnessMajority), rule: "R11", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::a_membership_change_that_makes_witnesses_a_majority_of_voters_is_refused", "Witnesses"),
    ] },
    Exhibit { fault: Switch(Fault::TwoChangesAtOnce), rule: "R6", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::a_membership_change_is_refused_during_another_change_or_before_cluster_creation", "UnderWay"),
    ] },
    Exhibit { fault: Switch(Fault::LaggingPromoted), rule: "R6", place: "consensus/src/membership/rule.rs", catchers: &[
        Test(Consensus, "membership::rule::tests::a_learner_that_lags_or_is_silent_is_not_promoted", "Lags"),
    ] },
    Exhibit { fault: Switch(Fault::StrangerServed), rule: "R24", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::a_replica_refuses_a_wrong_certificate_a_wrong_cluster_id_and_a_duplicate_process", "2's certificate for 3"),
    ] },
    Exhibit { fault: Switch(Fault::OtherClusterServed), rule: "R24", place: "consensus/src/transport/server/sender_check.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::a_replica_refuses_a_wrong_certificate_a_wrong_cluster_id_and_a_duplicate_process", "another cluster"),
    ] },
    Exhibit { fault: Switch(Fault::WitnessOrders), rule: "R24", place: "consensus/src/transport/permission.rs", catchers: &[
        Test(Consensus, "transport::permission::tests::a_witness_may_send_every_request_except_admin_commands_and_claims", "a witness asks"),
    ] },
    Exhibit { fault: Switch(Fault::CertificateNotPinned), rule: "R24", place: "consensus/link/src/tls.rs", catchers: &[
        Test(Consensus, "log::tests::intruder::a_replica_refuses_a_wrong_certificate_a_wrong_cluster_id_and_a_duplicate_process", "a server with another certificate"),
    ] },
    Exhibit { fault: Switch(Fault::HoleServed), rule: "S7", place: "consensus/src/transport/validation.rs", catchers: &[
        Test(Consensus, "transport::validation::tests::frame_validation_refuses_index_gaps_and_impossible_terms_or_indexes", "Hole"),
    ] },
    Exhibit { fault: Switch(Fault::RootShownEarly), rule: "R25", place: "node/replica/admin-service/src/duties.rs", catchers: &[
        Test(AdminService, "duties::tests::a_slot_counts_as_over_only_once_a_later_slot_has_begun", "it may not have been released yet"),
    ] },
    Exhibit { fault: Switch(Fault::CreationUnlistened), rule: "R9", place: "node/duties/doppelganger/src/check.rs", catchers: &[
        Test(Evidence, "check::tests::the_doppelganger_check_scans_a_minimum_of_slots_except_on_the_development_chain", "right: 128"),
    ] },
    Exhibit { fault: Switch(Fault::SignerUnchecked), rule: "R18", place: "node/duties/keystore/src/key.rs", catchers: &[
        Test(Keystore, "key::tests::a_signature_that_recovers_to_another_address_is_not_used", "Ok(0x"),
    ] },
    Exhibit { fault: Switch(Fault::OtherSignerRecorded), rule: "R18", place: "consensus/src/log/signature.rs", catchers: &[
        Test(Consensus, "log::signature::tests::a_signature_verifies_only_for_the_granted_attester_and_signing_root", "what is recorded is never replaced"),
    ] },
    Exhibit { fault: Switch(Fault::LaterSignatureWins), rule: "R18", place: "consensus/src/state/signature_register.rs", catchers: &[
        Test(Consensus, "state::tests::the_first_signature_of_a_duty_stays_as_long_as_the_duty_is_bound", "the first one wins"),
        Test(Model, "state::the_state_machine_returns_the_expected_reply_to_every_scripted_command", "r18-first-signature-stays"),
    ] },
    Exhibit { fault: Switch(Fault::SignatureUnrecorded), rule: "R18", place: "consensus/src/log/signature.rs", catchers: &[
        Test(Consensus, "log::tests::signature::a_new_leader_returns_the_first_signature_recorded_for_a_duty", "it is not recorded, and may not leave"),
    ] },
    Exhibit { fault: Switch(Fault::SignerWithoutDeadline), rule: "R18", place: "node/duties/keystore/src/device.rs", catchers: &[
        Test(KeystoreTests, "a_request_to_an_unresponsive_remote_signer_times_out_with_a_transient_error", "it is waited for beyond the deadline"),
    ] },
    Exhibit { fault: Switch(Fault::UnprovenSlotFreezes), rule: "R29", place: "node/duties/doppelganger/src/other_signer.rs", catchers: &[
        Test(Evidence, "other_signer::tests::a_replayed_checkpoint_freezes_nobody_and_warns_as_the_model_does", "has frozen the attester"),
    ] },
    Exhibit { fault: Switch(Fault::ProposesBesideOtherSigner), rule: "R29", place: "consensus/src/state/proposal_stop.rs", catchers: &[
        Test(Consensus, "state::proposal_stop::tests::a_stopped_key_begins_no_slot_on_any_rollup_but_attests_and_votes", "a block is granted"),
    ] },
    Exhibit { fault: Switch(Fault::LateClosingEndsStop), rule: "R29", place: "consensus/src/state/proposal_stop.rs", catchers: &[
        Test(Consensus, "state::proposal_stop::tests::only_a_closing_within_eight_slots_of_its_beginning_ends_a_stop", "a late closing has ended the stop"),
    ] },
    Exhibit { fault: Switch(Fault::StoppedByOneSource), rule: "R29", place: "node/duties/doppelganger/src/proposal_stop/agreement.rs", catchers: &[
        Test(Evidence, "proposal_stop::agreement::tests::one_host_or_one_endpoint_stops_no_key_unless_the_cluster_has_no_other", "one host stops the key"),
    ] },
    Exhibit { fault: Switch(Fault::IdleDespiteMissingLogs), rule: "R37", place: "node/duties/doppelganger/src/completeness.rs", catchers: &[
        Test(Evidence, "completeness::tests::a_whole_history_explains_the_tip_and_one_without_any_single_event_does_not", "goes unnoticed"),
        Test(Evidence, "search::tests::no_key_is_idle_while_the_logs_lag_behind_the_blocks", "although logs are missing"),
        DropInSeeds(0..10, "R37:"),
    ] },
    Exhibit { fault: Switch(Fault::IdleByOldRecord), rule: "R37", place: "node/duties/doppelganger/src/record.rs", catchers: &[
        Test(Evidence, "record::tests::a_key_is_idle_only_if_the_record_covers_the_slots_up_to_the_verified_time", "an old record shows idle keys"),
        Test(Evidence, "search::tests::no_key_is_idle_while_the_newest_block_is_old_and_the_status_says_so", "idle by an old record"),
        DropInSeeds(0..20, "R37:"),
    ] },
    Exhibit { fault: Switch(Fault::AdmittedWithoutSetting), rule: "R30", place: "node/replica/admin-service/src/admission/policy.rs", catchers: &[
        Test(AdminService, "admission::model::no_history_lets_the_cluster_sign_a_slot_that_another_signer_has_signed", "two signers of key"),
    ] },
    Exhibit { fault: Switch(Fault::AdmittedWithoutFloor), rule: "R30", place: "node/replica/admin-service/src/admission/policy.rs", catchers: &[
        Test(AdminService, "admission::model::no_history_lets_the_cluster_sign_a_slot_that_another_signer_has_signed", "two signers of key"),
    ] },
    Exhibit { fault: Switch(Fault::OldBundleAsEvidence), rule: "R10", place: "node/duties/doppelganger/src/signature.rs", catchers: &[
        Test(Evidence, "signature::tests::signatures_replayed_in_another_slots_propose_call_are_not_doppelganger_evidence", "AttestationsAndSigners)]"),
    ] },
    Exhibit { fault: Switch(Fault::VotesOverlooked), rule: "R10", place: "node/duties/doppelganger/src/vote.rs", catchers: &[
        Test(Evidence, "vote::tests::only_our_attesters_votes_are_detected_in_direct_and_multicall_transactions", "a vote is overlooked"),
    ] },
    Exhibit { fault: Switch(Fault::AttemptBelowUnsent), rule: "R20", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::a_replacement_l1_attempt_must_double_every_fee", "fee 0"),
    ] },
    Exhibit { fault: Switch(Fault::PastSlotAttempt), rule: "R20", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::an_l1_attempt_for_a_later_slot_replaces_the_open_one_and_an_earlier_slot_is_refused", "PastSlot"),
    ] },
    Exhibit { fault: Switch(Fault::BlobsDropped), rule: "R20", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::every_replacement_of_a_blob_transaction_also_carries_blobs", "left: [false, true, false]"),
    ] },
    Exhibit { fault: Switch(Fault::NonceFromL1), rule: "R21", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::the_first_l1_attempt_sets_the_nonce_which_advances_only_once_it_is_mined", "Nonce {"),
    ] },
    Exhibit { fault: Switch(Fault::ForeignSpendIgnored), rule: "R21", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::a_foreign_transaction_drops_open_attempts_up_to_its_nonce_and_keeps_mined_ones", "left: (1, 1, Some(4))"),
    ] },
    Exhibit { fault: Switch(Fault::OneEndpointBelieved), rule: "R21", place: "node/duties/publisher/src/absence.rs", catchers: &[
        Test(Publisher, "absence::tests::a_nonce_counts_as_spent_by_an_unknown_transaction_only_if_no_endpoint_disagrees", "one endpoint was believed"),
        Test(Publisher, "absence::tests::a_mined_attempt_counts_as_reorged_out_only_if_no_endpoint_disagrees", "one endpoint was believed"),
        Test(Publisher, "publisher::tests::a_nonce_that_a_strange_transaction_has_spent_is_passed_at_once_if_all_endpoints_agree", "one endpoint was believed"),
    ] },
    Exhibit { fault: Switch(Fault::OutcomeTakenAsFinal), rule: "R22", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::a_reorg_reopens_a_mined_nonce", "ledger.open_attempt(PUBLISHER, 0, 0).is_some()"),
    ] },
    Exhibit { fault: Switch(Fault::FinalForgotten), rule: "R22", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::a_reorg_reopens_a_finalized_nonce_and_replacements_must_still_double_the_fees", "Unknown"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundBundle), rule: "R23", place: "consensus/src/state/attempt/ledger.rs", catchers: &[
        Test(Consensus, "state::attempt::tests::an_l1_attempt_is_refused_unless_its_bundle_is_bound_in_the_same_slot", "NoBundle"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundVote), rule: "R27", place: "consensus/src/state/votes.rs", catchers: &[
        Test(Consensus, "state::votes::tests::an_l1_attempt_is_refused_unless_its_governance_and_slashing_votes_are_bound", "left: Ok(0)"),
    ] },
    Exhibit { fault: Switch(Fault::PastSlotSent), rule: "R20", place: "node/duties/publisher/src/decide.rs", catchers: &[
        Test(Publisher, "decide::tests::an_attempt_is_not_sent_after_the_last_l1_block_of_its_slot", "right: SlotOver"),
    ] },
    Exhibit { fault: Switch(Fault::OldAttemptResent), rule: "R20", place: "node/duties/publisher/src/decide.rs", catchers: &[
        Test(Publisher, "decide::tests::an_attempt_of_an_earlier_slot_is_replaced_and_never_sent", "left: Send"),
    ] },
    Exhibit { fault: Switch(Fault::FeesNotDoubled), rule: "R20", place: "node/duties/publisher/src/fees.rs", catchers: &[
        Test(Publisher, "fees::tests::replacement_fees_are_double_the_highest_fees_of_earlier_attempts", "right: Fees"),
    ] },
    Exhibit { fault: Switch(Fault::CancellationWithoutBlob), rule: "R20", place: "node/duties/keystore/src/transaction.rs", catchers: &[
        Test(Keystore, "transaction::tests::cancelling_a_blob_transaction_uses_a_zero_blob_with_a_valid_commitment", "not a blob transaction"),
    ] },
    Exhibit { fault: Switch(Fault::AnyTarget), rule: "R27", place: "node/duties/keystore/src/transaction.rs", catchers: &[
        Test(Keystore, "transaction::tests::bundle_transaction_parts_that_differ_from_the_signing_log_are_rejected", "on an `Ok` value: Blob("),
    ] },
    Exhibit { fault: Switch(Fault::PublisherTargetUnchecked), rule: "R35", place: "node/duties/keystore/src/transaction/official/senders.rs", catchers: &[
        Test(Keystore, "transaction::official::tests::a_nodes_transaction_is_signed_exactly_if_the_model_permits_it", "signed despite a forbidden target or value"),
    ] },
    Exhibit { fault: Switch(Fault::AttesterSendsTransaction), rule: "R35", place: "node/duties/keystore/src/transaction/official/senders.rs", catchers: &[
        Test(Keystore, "transaction::official::tests::a_nodes_transaction_is_signed_exactly_if_the_model_permits_it", "signed despite a forbidden sender"),
    ] },
    Exhibit { fault: Switch(Fault::DailyLimitIgnored), rule: "R35", place: "node/duties/keystore/src/transaction/official/spending.rs", catchers: &[
        Test(Keystore, "transaction::official::tests::a_nodes_transaction_is_signed_exactly_if_the_model_permits_it", "signed despite more than a day's"),
    ] },
    Exhibit { fault: Switch(Fault::OtherBundleSent), rule: "R23", place: "node/duties/keystore/src/transaction.rs", catchers: &[
        Test(Keystore, "transaction::tests::bundle_transaction_parts_that_differ_from_the_signing_log_are_rejected", "on an `Ok` value: Blob("),
    ] },
    Exhibit { fault: Switch(Fault::OtherCallSent), rule: "R27", place: "node/duties/keystore/src/transaction/calls.rs", catchers: &[
        Test(Keystore, "transaction::tests::votes_and_round_executions_that_differ_from_the_signing_log_are_rejected", "on an `Ok` value: Blob("),
    ] },
    Exhibit { fault: Switch(Fault::OutletUnrecorded), rule: "S2", place: "node/duties/keystore/src/keystore.rs", catchers: &[
        Test(KeystoreTests, "signing_fails_if_the_key_is_missing_or_the_outlet_record_cannot_be_written", "Ok(Signed"),
    ] },
    Exhibit { fault: Switch(Fault::VoteOfOtherChain), rule: "R15", place: "node/duties/keystore/src/keystore.rs", catchers: &[
        Test(KeystoreTests, "a_vote_of_another_chain_or_rollup_is_not_signed", "Ok(Signed"),
    ] },
    Exhibit { fault: Switch(Fault::ResumeWithoutReexecution), rule: "R16", place: "node/duties/builder/src/proposal.rs", catchers: &[
        Test(Builder, "proposal::tests::reexecution_rejects_a_forged_checkpoint_header", "AbandonReason::HeaderDiffers"),
        Test(Builder, "proposal::tests::reexecution_abandons_the_slot_if_the_parent_state_changed", "AbandonReason::ParentChanged"),
        Test(Sequencer, "draft_executor::tests::a_follower_is_ready_for_a_draft_only_if_its_own_l1_inputs_reproduce_it", "it would give the slot up"),
    ] },
    Exhibit { fault: Switch(Fault::ReadyNotAwaited), rule: "R17", place: "node/duties/sequencer/src/draft_sender.rs", catchers: &[
        Test(Sequencer, "draft_sender::tests::the_leader_waits_until_one_follower_has_executed_its_draft", "before anybody was ready"),
    ] },
    Exhibit { fault: Switch(Fault::AnyReadyCounts), rule: "R17", place: "node/duties/sequencer/src/draft_sender.rs", catchers: &[
        Test(Sequencer, "draft_sender::tests::a_slot_proceeds_as_unprotected_if_no_follower_can_reproduce_the_draft", "another outcome protects nothing"),
    ] },
    Exhibit { fault: Switch(Fault::ConflictWithoutAdoption), rule: "R14", place: "node/duties/builder/src/claims.rs", catchers: &[
        Test(Builder, "claims::tests::committed_claims_take_precedence_over_a_pending_claim_which_is_otherwise_retried", "it is adopted"),
    ] },
    Exhibit { fault: Switch(Fault::DraftForgotten), rule: "R14", place: "node/duties/builder/src/claims.rs", catchers: &[
        Test(Builder, "claims::tests::committed_claims_take_precedence_over_a_pending_claim_which_is_otherwise_retried", "the same root again"),
    ] },
    Exhibit { fault: Switch(Fault::BundleUnchecked), rule: "R16", place: "node/duties/sequencer/src/bundle.rs", catchers: &[
        Test(Sequencer, "bundle::tests::a_bundle_requires_the_proposers_attestation_and_a_quorum_of_valid_signatures", "a bad bundle once claimed is final"),
    ] },
    Exhibit { fault: Switch(Fault::ReleasedRootForgotten), rule: "S1", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::model::lost_or_repeated_drop_in_requests_never_cause_double_signing_or_a_stuck_duty", "two hashes were signed"),
        Test(Consensus, "state::drop_in::tests::a_drop_in_duty_always_has_one_root_and_at_most_one_holder_at_a_time", "two roots"),
    ] },
    Exhibit { fault: Switch(Fault::TakeOverUnnamed), rule: "R26", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::only_the_first_of_two_nodes_takes_over_an_unsigned_duty_from_its_holder", "a holds no more"),
        Test(Consensus, "state::drop_in::tests::a_drop_in_duty_always_has_one_root_and_at_most_one_holder_at_a_time", "two holders"),
    ] },
    Exhibit { fault: Patch("grant-from-leaders-word", "a follower creates a grant from the leader's response, before it has applied the claim itself"), rule: "R3", place: "consensus/src/log/drop_in.rs", catchers: &[
        Test(Consensus, "log::tests::drop_in::a_follower_refuses_a_drop_in_claim_for_a_slot_closed_in_its_local_state", "granted on the leader's word"),
    ] },
    Exhibit { fault: Switch(Fault::HashUnderTwoDuties), rule: "R26", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::a_message_hash_cannot_be_bound_to_two_duties", "under two duties"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundSignIn4), rule: "R26", place: "consensus/src/log/non_duty_grant.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::an_authentication_hash_is_granted_only_for_active_drop_in_attesters_of_aztec_v5", "a second block"),
    ] },
    Exhibit { fault: Switch(Fault::UpdateUnchecked), rule: "R4", place: "consensus/src/log/signature.rs", catchers: &[
        Test(Consensus, "log::tests::drop_in::any_replica_accepts_a_reported_signature_but_only_of_the_bound_root", "does not recover"),
    ] },
    Exhibit { fault: Switch(Fault::FloorWithoutLead), rule: "R7", place: "consensus/src/state/drop_in.rs", catchers: &[
        Test(Consensus, "state::drop_in::tests::the_slot_floor_is_one_slot_higher_in_drop_in_mode", "without the lead"),
        Test(Consensus, "log::tests::drop_in::slots_closed_after_a_rollback_cover_a_claim_granted_under_a_faster_clock", "without the lead"),
    ] },
    Exhibit { fault: Switch(Fault::BlockTakenOver), rule: "R28", place: "consensus/src/state/one_builder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::no_interleaving_of_two_nodes_signs_a_block_beyond_the_slots_checkpoint", "the proposer is slashed"),
        Test(Consensus, "log::tests::drop_in::the_leader_lets_only_one_official_node_build_a_slot", "a block was taken over"),
        DropInSeeds(0..10, "R28:"),
    ] },
    Exhibit { fault: Switch(Fault::SecondBuilder), rule: "R28", place: "consensus/src/state/one_builder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::only_the_holder_of_block_0_may_claim_later_blocks_and_the_checkpoint", "a second builder"),
        Test(Consensus, "log::tests::drop_in::the_leader_lets_only_one_official_node_build_a_slot", "a second builder"),
        DropInSeeds(0..10, "R28:"),
    ] },
    Exhibit { fault: Switch(Fault::LoginIgnored), rule: "R28", place: "consensus/src/state/holder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::a_claim_with_the_builders_node_id_and_lock_token_but_another_login_is_refused", "another login continues"),
        DropInSeeds(0..10, "R28:"),
    ] },
    Exhibit { fault: Switch(Fault::BlockAfterCheckpoint), rule: "R28", place: "consensus/src/state/one_builder.rs", catchers: &[
        Test(Consensus, "state::one_builder::tests::a_new_block_claim_is_refused_once_the_slots_checkpoint_is_claimed", "a block after the checkpoint"),
        DropInSeeds(0..10, "R28:"),
    ] },
    Exhibit { fault: Switch(Fault::ClosesFirstRollupOnly), rule: "R31", place: "consensus/src/state/all_rollups.rs", catchers: &[
        Test(Consensus, "log::tests::rollups::a_restore_and_a_recovery_close_the_forgotten_duties_of_a_later_rollup", "a forgotten duty is bound again"),
        DropInSeeds(0..10, "S3:"),
    ] },
    Exhibit { fault: Switch(Fault::ConvertedBySlotStart), rule: "R31", place: "consensus/src/state/all_rollups.rs", catchers: &[
        Test(Consensus, "state::all_rollups::tests::a_converted_closing_covers_every_admitted_slot", "an admitted slot stays open"),
        DropInSeeds(0..10, "R31: an earlier signer"),
    ] },
    Exhibit { fault: Switch(Fault::ReleasedOnFirstRollupOnly), rule: "R31", place: "consensus/src/state/all_rollups.rs", catchers: &[
        Test(Consensus, "state::all_rollups::tests::a_release_ends_the_signing_on_present_and_future_rollups", "it signs after its release"),
        DropInSeeds(0..10, "R31: the key was released"),
    ] },
    Exhibit { fault: Switch(Fault::UnnamedRollupShared), rule: "R32", place: "consensus/src/state/add_rollup.rs", catchers: &[
        Test(Consensus, "state::add_rollup::tests::only_rollups_whose_signatures_name_the_rollup_share_a_cluster", "a 4.x cluster has two rollups"),
        DropInSeeds(0..10, "R32:"),
    ] },
    Exhibit { fault: Switch(Fault::StandbyRefused), rule: "R33", place: "node/duties/drop-in/src/standby/delay.rs", catchers: &[
        Test(DropIn, "standby::model::a_preference_only_delays_a_claim", "a preference has refused a claim"),
    ] },
    Exhibit { fault: Switch(Fault::AsksOnAfterRefusal), rule: "R4", place: "node/duties/drop-in/src/companion/dispatch.rs", catchers: &[
        Test(DropIn, "companion::dispatch::tests::forwarding_ends_within_the_timeout_and_accepts_at_most_one_response", "a copy was sent after a final answer"),
    ] },
    Exhibit { fault: Switch(Fault::UpdateMadeUp), rule: "R4", place: "node/duties/drop-in/src/companion/database_port.rs", catchers: &[
        Test(DropIn, "companion::tests::the_companion_returns_an_error_but_keeps_the_connection_if_all_replicas_fail", "an answer was made up"),
    ] },
    Exhibit { fault: Switch(Fault::StatementPartlyUnderstood), rule: "R34", place: "node/duties/drop-in/src/database/classifier/reading.rs", catchers: &[
        Test(DropIn, "database::classifier::model::an_accepted_claim_binds_exactly_the_duties_that_postgresql_would_let_its_sender_sign", "the node signs other duties than Ollin binds"),
        Test(DropIn, "database::classifier::tests::an_update_with_another_effect_or_condition_is_refused_with_the_reason", "a changed statement was accepted"),
    ] },
    Exhibit { fault: Switch(Fault::LateAnswerReused), rule: "S1", place: "node/duties/drop-in/src/companion/replica.rs", catchers: &[
        Test(DropIn, "companion::tests::a_late_response_is_never_returned_for_the_next_request", "the answer to another request"),
    ] },
    Exhibit { fault: Switch(Fault::UnboundRootGossiped), rule: "R4", place: "consensus/src/log/accounted.rs", catchers: &[
        Test(Consensus, "log::tests::accounted::a_follower_may_gossip_a_signature_only_if_it_matches_the_locally_bound_duty", "a root that is not bound is never gossiped"),
    ] },
    Exhibit { fault: Switch(Fault::GossipTooEarly), rule: "R4", place: "node/duties/gossip/src/outlet.rs", catchers: &[
        Test(Gossip, "outlet::tests::gossip_is_sent_from_500_ms_after_the_build_start_until_the_slot_ends", "a peer whose clock is behind would reject it"),
    ] },
    Exhibit { fault: Switch(Fault::AttestedUnexecuted), rule: "R16", place: "node/duties/validator/src/check.rs", catchers: &[
        Test(Validator, "check::tests::an_attestation_must_match_a_checkpoint_executed_locally_or_published_on_l1", "nobody has executed that checkpoint"),
    ] },
    Exhibit { fault: Switch(Fault::EquivocationByArchive), rule: "S1", place: "node/duties/gossip/src/board.rs", catchers: &[
        Test(Gossip, "board::tests::a_second_signing_root_is_an_equivocation_even_with_the_same_archive_root", "another header is another message"),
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
    fn every_planted_fault_is_catalogued_once_with_its_source_file_and_a_test_that_catches_it() {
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
    fn every_planted_fault_patch_applies_to_the_current_source() {
        let directory = tempfile::tempdir().unwrap();
        let copy = PatchedWorkspace::new(directory.path()).unwrap();
        for exhibit in CATALOGUE.iter().filter(|exhibit| exhibit.fault.switch().is_none()) {
            copy.patch(exhibit.fault.name()).unwrap();
            let patched = std::fs::read_to_string(directory.path().join("source").join(exhibit.place)).unwrap();
            assert_ne!(patched, read(exhibit.place));
        }
    }

    #[test]
    fn every_safety_rule_has_a_planted_fault_that_breaks_it() {
        let broken: BTreeSet<&str> = CATALOGUE.iter().map(|exhibit| exhibit.rule).collect();
        for rule in (1..=37).map(|number| format!("R{number}")) {
            assert!(broken.contains(&*rule), "{rule}");
        }
    }

    #[test]
    fn the_bug_museum_page_lists_every_planted_fault_and_safety_rule() {
        let page = read("chaos/MUSEUM.md");
        let missing: Vec<String> =
            CATALOGUE.iter().map(Exhibit::row).filter(|row| !page.lines().any(|line| line == row)).collect();
        assert!(missing.is_empty(), "put what `chaos museum --list` prints into chaos/MUSEUM.md:\n{}", missing.join("\n"));
        let rules = rules::rows().unwrap();
        let missing: Vec<&String> = rules.iter().filter(|row| !page.lines().any(|line| line == *row)).collect();
        assert!(missing.is_empty(), "put what `chaos museum --list` prints into chaos/MUSEUM.md:\n{missing:#?}");
    }
}
