//! Admits new keys without an operator's command, if `OLLIN_AUTO_ADMIT` allows it (rule R30).
//!
//! Once a second, the leader collects the unknown attesters in its keystore and in official nodes' inserts. The `policy` selects
//! among them. The records of recent signers then show which keys are idle, and those are added with a floor (rule R37).
//!
//! The log does not record a refusal. Every replica has its own records, so a new leader reaches the same verdict. A follower also
//! remembers the keys of its keystore that were at work, because their attestations may have left the records before it leads.

#[cfg(test)]
mod model;
mod policy;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::future::join_all;
use ollin_consensus::{SigningLog, UnknownAttester, Usage};
use ollin_doppelganger::{RECENT_SLOTS, RecentUse, Uncertainty, last_closed_slot};
use ollin_leader_policy::ChainHandles;
use ollin_protocol::units::Slot;
use ollin_schema::view::{StatusWarning, WarningCode};
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::counted_as;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::context::AdminContext;
use crate::refusal::refused;
use policy::{AdmissionPolicy, AdmissionRound, INSERT_QUOTA, RESERVED_PLACES};

/// The pause between two rounds. It also limits the requests to L1 that a client can cause by naming unknown attesters.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const AT_WORK_REASON: &str = "their keys are at work elsewhere: stop the other signer, then run `ollin attester add`";

/// The task that admits new keys while this replica leads.
pub struct KeyAdmission {
    context: AdminContext,
    policy: AdmissionPolicy,
    /// The keys whose last check was inconclusive, each with the time of its next check and the reason.
    postponed: BTreeMap<Address, (Instant, Uncertainty)>,
    warnings: watch::Sender<Vec<StatusWarning>>,
}

impl KeyAdmission {
    /// Creates the task, which publishes its status warnings in `warnings`. `is_allowed` is the value of `OLLIN_AUTO_ADMIT`.
    pub fn new(context: AdminContext, is_allowed: bool, warnings: watch::Sender<Vec<StatusWarning>>) -> Self {
        Self { context, policy: AdmissionPolicy::new(is_allowed), postponed: BTreeMap::new(), warnings }
    }

    /// Admits keys until the returned future is dropped.
    pub async fn run(mut self) {
        let Some(chain) = self.context.chain().ok().filter(|_| self.policy.is_allowed()).cloned() else {
            return std::future::pending().await;
        };
        loop {
            sleep(ROUND_INTERVAL).await;
            let Some(term) = self.leading_term() else {
                self.remember_keys_at_work(&chain);
                self.warnings.send_replace(self.follower_warnings(&chain));
                continue;
            };
            let outcome = self.admit(&chain, term).await;
            self.warnings.send_replace(self.leader_warnings(current_slot(&chain), outcome.as_ref().err()));
            if let Err(refusal) = outcome {
                tracing::warn!(reason = refusal.message, "new keys cannot be admitted, retrying");
                sleep(Duration::from_secs(chain.rollup.schedule().ethereum_slot_duration)).await;
            }
        }
    }

    /// Returns the term if this replica leads a cluster that is created and signs for official nodes.
    fn leading_term(&self) -> Option<u64> {
        let role = *self.context.log.role().borrow();
        role.active_term().filter(|_| self.signs_for_official_nodes()).map(|term| term.get())
    }

    fn signs_for_official_nodes(&self) -> bool {
        let drop_in = self.context.log.drop_in();
        drop_in.ready().is_ok() && drop_in.family().is_some()
    }

    fn remember_keys_at_work(&mut self, chain: &ChainHandles) {
        let unknown: BTreeSet<_> =
            chain.keystore.attesters().map(|entry| entry.address).filter(|key| self.is_unknown(key)).collect();
        if unknown.is_empty() || !self.signs_for_official_nodes() {
            return;
        }
        for rollup in chain.rollups.all() {
            let closed = last_closed_slot(&self.context.log, &chain.rollup.schedule(), &rollup.schedule());
            self.policy.remember_at_work(&chain.signers.recorded_use(&rollup.l1, &unknown).doubting_closed_slots(closed));
        }
    }

    async fn admit(&mut self, chain: &ChainHandles, term: u64) -> Result<(), CommandRefused> {
        self.postponed.retain(|_, (next_check, _)| Instant::now() < *next_check);
        let Some(round) = self.gather(chain, term).await? else { return Ok(()) };
        let mut selected = self.policy.select(&round);
        selected.retain(|attester| !self.postponed.contains_key(attester));
        if selected.is_empty() {
            return Ok(());
        }
        crate::rules::require_recent(&self.context.log)?;
        self.context.require_room(selected.len())?;
        let used = search_all_rollups(&self.context.log, chain, &selected).await?;
        let next_check = Instant::now() + Duration::from_secs(round.schedule.slot_duration);
        self.postponed.extend(used.uncertain.iter().map(|(attester, reason)| (*attester, (next_check, *reason))));
        // The keys at work must be remembered even if there is no time for a floor below.
        self.policy.remember_at_work(&used);
        // Read the time again, because a slot may have begun during the search.
        let begun = self.context.begun_slot_as_leader(Usage::DropIn).await?;
        let Some((attesters, floor)) = self.policy.conclude(selected, &used, begun) else { return Ok(()) };
        self.context.bind_attesters(&attesters, Usage::DropIn, floor).await
    }

    /// Collects the facts for the policy. Returns `None` if no key is waiting, in which case L1 is not asked for the time.
    async fn gather(&self, chain: &ChainHandles, term: u64) -> Result<Option<AdmissionRound>, CommandRefused> {
        let log = &self.context.log;
        let mut inserts = timeout(Duration::ZERO, log.take_unknown_attesters()).await.unwrap_or_default();
        inserts.retain(|insert| self.is_waiting(&insert.attester));
        let inserts = of_validators(chain, &inserts).await;
        let keystore: BTreeSet<_> = chain.keystore.attesters().map(|entry| entry.address).collect();
        if inserts.is_empty() && !keystore.iter().any(|attester| self.is_waiting(attester)) {
            return Ok(None);
        }
        let (begun, schedule) = (self.context.begun_slot_as_leader(Usage::DropIn).await?, chain.rollup.schedule());
        let (known, room) = (log.attesters().into_iter().collect(), self.context.room_for_attesters());
        Ok(Some(AdmissionRound { term, schedule, begun, known, room, keystore, inserts }))
    }

    fn is_waiting(&self, attester: &Address) -> bool {
        self.is_unknown(attester) && !self.policy.at_work().contains(attester) && !self.postponed.contains_key(attester)
    }

    fn is_unknown(&self, attester: &Address) -> bool {
        self.context.log.attester(attester).is_none()
    }

    /// Returns the warning's message for those of `keys` that are still unknown, if there are any.
    fn describe<'a>(&self, keys: impl IntoIterator<Item = &'a Address>, reason: &str) -> Option<String> {
        let mut unknown = keys.into_iter().filter(|attester| self.is_unknown(attester));
        let first = unknown.next()?;
        let attesters = counted_as(unknown.count() + 1, "attester is", "attesters are");
        Some(format!("{attesters} not admitted, such as {first}, because {reason}"))
    }

    /// Returns the warning's message for the keys whose last check was inconclusive, with the reason for the first of them.
    fn describe_uncertain(&self) -> Option<String> {
        let uncertain = self.postponed.iter().filter(|(key, _)| self.is_unknown(key) && !self.policy.at_work().contains(*key));
        let (first, (_, reason)) = uncertain.clone().next()?;
        let remedy = if matches!(reason, Uncertainty::InClosedSlot { .. }) {
            format!(
                ". The key is admitted once that slot is {RECENT_SLOTS} slots old. If nothing else signs with it, run `ollin attester \
                 add {first} --drop-in --accept unheard --accept at_work` now"
            )
        } else {
            String::new()
        };
        self.describe(uncertain.map(|(key, _)| key), &format!("{reason}{remedy}"))
    }

    fn follower_warnings(&self, chain: &ChainHandles) -> Vec<StatusWarning> {
        let keystore = chain.keystore.attesters().map(|entry| entry.address).collect();
        self.describe(self.policy.at_work().intersection(&keystore), AT_WORK_REASON).into_iter().map(not_admitted).collect()
    }

    fn leader_warnings(&self, now: Slot, failure: Option<&CommandRefused>) -> Vec<StatusWarning> {
        let limited = format!(
            "a login's inserts admit at most {INSERT_QUOTA} attesters in an epoch, and leave {RESERVED_PLACES} places free: run `ollin \
             attester add` if the keys are yours, and replace the nodes' secrets if they are not"
        );
        let messages = [
            self.describe(self.policy.at_work(), AT_WORK_REASON),
            self.describe_uncertain(),
            self.describe(self.policy.over_limit(now), &limited),
            // The refusal's message may name an endpoint, and warnings are public.
            failure.map(|refusal| format!("new keys cannot be admitted ({}): see this replica's log", refusal.code)),
        ];
        messages.into_iter().flatten().map(not_admitted).collect()
    }
}

const fn not_admitted(message: String) -> StatusWarning {
    StatusWarning { code: WarningCode::NotAdmitted, message }
}

/// Returns the first rollup's slot by this machine's clock. It is not verified against L1, so it must not become a floor.
fn current_slot(chain: &ChainHandles) -> Slot {
    chain.rollup.schedule().slot_at(ollin_clock::now().as_secs()).unwrap_or_default()
}

/// Returns the inserts whose attester is a validator of the insert's rollup. If a rollup cannot be read, its inserts are left
/// out. The nodes send new ones in the next slot.
async fn of_validators(chain: &ChainHandles, inserts: &[UnknownAttester]) -> Vec<UnknownAttester> {
    let mut confirmed = Vec::new();
    for rollup in chain.rollups.all() {
        let on_rollup: Vec<_> = inserts.iter().filter(|insert| insert.rollup == rollup.address()).collect();
        let addresses: Vec<_> = on_rollup.iter().map(|insert| insert.attester).collect();
        match rollup.l1.validators_among(&addresses).await {
            Ok(validators) => {
                confirmed.extend(on_rollup.into_iter().filter(|insert| validators.contains(&insert.attester)).cloned())
            }
            Err(error) => {
                tracing::warn!(rollup = %rollup.address(), %error, "cannot check whether unknown attesters are validators")
            }
        }
    }
    confirmed
}

/// Searches every served rollup for the keys. A rollup whose release cannot be searched blocks admission only while it is the
/// newest, because a cluster never removes a rollup.
async fn search_all_rollups(
    log: &SigningLog,
    chain: &ChainHandles,
    keys: &BTreeSet<Address>,
) -> Result<RecentUse, CommandRefused> {
    let (mut total, rollups) = (RecentUse::default(), chain.rollups.all());
    let findings = join_all(rollups.iter().map(|rollup| chain.signers.recent_use(&rollup.l1, keys, RECENT_SLOTS))).await;
    for (rollup, found) in rollups.iter().zip(findings) {
        if found.is_none() && rollups.iter().all(|other| other.schedule().genesis_time <= rollup.schedule().genesis_time) {
            let remedy = "upgrade Ollin, or use `ollin attester add`";
            return Err(refused(
                RefusalCode::Release,
                format!("the release of rollup {} cannot be searched: {remedy}", rollup.address()),
            ));
        }
        let closed = last_closed_slot(log, &chain.rollup.schedule(), &rollup.schedule());
        total.extend(found.unwrap_or_default().doubting_closed_slots(closed));
    }
    Ok(total)
}
