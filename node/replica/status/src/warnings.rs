//! The warnings about this replica's own state. Warnings about members and official nodes have their own modules.

use ollin_archiver::ArchiverView;
use ollin_consensus::{ClusterView, ForeignSignature, RecoveryStatus, SetupPhase, Slowness};
use ollin_guard::Duty;
use ollin_judgement::not_created_message;
use ollin_leader_policy::signers::SigningFaults;
use ollin_schema::view::{L1Section, StatusWarning, WarningCode};
use ollin_text::counted_as;
use ollin_verifier::VerifierStatus;

use crate::transactions::TransactionsView;
use crate::{StatusFeed, busy_host};

/// The number of refused proofs, without a single accepted one, from which the status warns.
const SUSPICIOUS_REFUSALS: u64 = 20;

impl StatusFeed {
    pub(crate) fn warnings(
        &self,
        view: &ClusterView,
        archiver: Option<&ArchiverView>,
        l1: &L1Section,
        slowness: &Slowness,
    ) -> Vec<StatusWarning> {
        let mut warnings = Vec::new();
        let mut warn = |code: WarningCode, message: String| warnings.push(StatusWarning { code, message });
        if view.halted.is_some() {
            // A halted replica no longer follows the cluster, so its view of the phase and the leader is outdated and causes
            // no warning.
        } else if view.phase != SetupPhase::Open {
            warn(WarningCode::NotCreated, not_created_message(self.sources.signs_only).to_owned());
        } else if view.leader.is_none() {
            warn(
                WarningCode::NoLeader,
                "no leader is known: an election is under way, or no quorum is reachable. If this lasts, run `ollin doctor`"
                    .to_owned(),
            );
        }
        if view.memory == RecoveryStatus::Recovering && view.halted.is_none() && view.phase == SetupPhase::Open
            || !view.waits_for.is_empty()
        {
            let waits = view.waits_for.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            let remedy =
                "start those that are down, or, if one is lost for good, `ollin cluster proceed-without N` on this replica";
            let state = match view.memory {
                RecoveryStatus::Recovering if waits.is_empty() => "takes no part yet".to_owned(),
                RecoveryStatus::Recovering => format!("takes no part until replicas {waits} have answered: {remedy}"),
                RecoveryStatus::Doubtful | RecoveryStatus::Whole => {
                    format!("fetches the newest entries, which replicas {waits} held: {remedy}")
                }
            };
            warn(WarningCode::Recovering, format!("this replica recovers and {state}"));
        }
        if view.memory == RecoveryStatus::Doubtful {
            warn(
                WarningCode::Doubtful,
                "the cluster may have forgotten something: the slots that have begun are being closed. If this lasts, check the clock".to_owned(),
            );
        } else if let Some(left) = self.sources.log.remaining_wait_after_boot().filter(|_| view.leader == Some(view.replica)) {
            let message = format!(
                "the cluster may have forgotten claims from before this host's boot, so it outwaits their slots: signing resumes \
                 within {} s",
                left.as_secs().saturating_add(1)
            );
            warn(WarningCode::Doubtful, message);
        }
        for replica in &view.diverged {
            let message = format!(
                "the log of replica {replica} has another entry than this one, and they refuse each other. It stops if most voters \
                 share this log: then discard its store there (`ollin cluster discard`), start it, and `ollin cluster heal {replica}`"
            );
            warn(WarningCode::Diverged, message);
        }
        for ForeignSignature { duty, root, seen } in &view.frozen {
            let Duty { attester, slot, .. } = *duty;
            let message = format!(
                "attester {attester} is frozen, because its key has signed elsewhere: {duty}, root {root} ({seen}). Somebody else holds \
                 the key. When that copy is gone for good: `ollin attester unfreeze {attester} --last-seen {slot} --reason TEXT`"
            );
            warn(WarningCode::Frozen, message);
        }
        let unsigned = self.sources.chain.as_ref().map(|chain| SigningFaults::of(&self.sources.log, chain)).unwrap_or_default();
        if let Some((attester, reason)) = unsigned.of.first() {
            let others = match unsigned.of.len().saturating_sub(1) {
                0 => String::new(),
                others => format!(", nor for {others} more"),
            };
            warn(
                WarningCode::Signer,
                format!("this replica cannot sign for attester {attester}{others}: {reason}. Run `ollin doctor`"),
            );
        }
        if self.sources.started_without_l1 {
            let does = "this replica votes, and does nothing else until it answers";
            warn(WarningCode::L1Missing, format!("L1 has not been usable since the start: {does}. See the log for the reason"));
        }
        match self.sources.transactions.as_ref().and_then(TransactionsView::verifier_status) {
            // The reason may name files, and warnings are public.
            Some(VerifierStatus { fault: Some(_), .. }) => {
                warn(
                    WarningCode::Verifier,
                    "the proof verifier is broken, so this replica accepts no new transaction: see its log".to_owned(),
                );
            }
            Some(VerifierStatus { accepted: 0, refused: refused @ SUSPICIOUS_REFUSALS.., .. }) => {
                let remedy = "check that wallets make real proofs of 4.1.2";
                warn(
                    WarningCode::ProofsRefused,
                    format!("the verifier has refused {refused} proofs and accepted none: {remedy}"),
                );
            }
            Some(_) | None => {}
        }
        if self.sources.chain.as_ref().map_or(self.sources.is_keystore_exposed, |chain| chain.keystore.reload_status().is_exposed)
        {
            warn(WarningCode::KeystoreMode, "the keystore's files need attention: see this replica's log for details".to_owned());
        }
        let slot_s = self.sources.chain.as_ref().map_or(u64::MAX, |chain| chain.rollup.schedule().slot_duration);
        if let Some(reason) = archiver.and_then(|archiver| archiver.fault.clone().or_else(|| lasting_error(archiver, slot_s))) {
            warn(WarningCode::Archiver, format!("{reason}. Run `ollin doctor`"));
        }
        let unexplained_skew = l1.clock_skew_s.filter(|_| !busy_host::explains_l1_delays(slowness, l1));
        if let Some(skew) = unexplained_skew.filter(|skew| skew.unsigned_abs() > slot_s) {
            let remedy = "check NTP and the L1 endpoints";
            warn(
                WarningCode::ClockSkew,
                format!("clock and L1 head are {skew} s apart, more than a slot of {slot_s} s: {remedy}"),
            );
        }
        if self.sources.leadership.borrow().draining {
            warn(
                WarningCode::Drained,
                "this replica is drained: it does not lead while another one can. `ollin cluster drain --undo` ends that"
                    .to_owned(),
            );
        }
        let passed_over = l1.endpoints.iter().filter(|endpoint| !endpoint.healthy).count();
        if passed_over > 0 {
            let endpoints = counted_as(passed_over, "L1 endpoint is", "L1 endpoints are");
            let remedy = "read the error in `ollin status --verbose`, and repair or replace the endpoint";
            warn(WarningCode::L1Endpoint, format!("{endpoints} passed over, out of {}: {remedy}", l1.endpoints.len()));
        }
        warnings
    }
}

/// Returns the archiver's last error if the archiver is more than one slot behind the known L1 head.
fn lasting_error(archiver: &ArchiverView, slot_s: u64) -> Option<String> {
    let behind = archiver.l1_head?.timestamp.saturating_sub(archiver.synced_at.map_or(0, |synced| synced.timestamp));
    archiver.last_error.clone().filter(|_| behind > slot_s)
}
