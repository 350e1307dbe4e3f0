//! Admits new keys without an operator's command, if `OLLIN_AUTO_ADMIT` allows it (rule R30).
//!
//! Once a second, the leader collects the unknown attesters in its keystore and in official nodes' inserts. The `policy` selects
//! among them. One search of each rollup then shows which keys are at work elsewhere, and the others are added with a floor.
//!
//! The log does not record a refusal. Each follower therefore searches for the unknown keys in its own keystore, because the
//! attestation that the leader has found may be too old to find after a failover.

#[cfg(test)]
mod model;
mod policy;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{UnknownAttester, Usage};
use ollin_doppelganger::{RECENT_SLOTS, RecentUse};
use ollin_leader_policy::ChainHandles;
use ollin_protocol::units::Slot;
use ollin_schema::CommandRefused;
use ollin_schema::view::{StatusWarning, WarningCode};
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
    /// The keys whose last check was inconclusive, each with the time of its next check.
    postponed: BTreeMap<Address, Instant>,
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
        let mut next_follower_search = Instant::now();
        loop {
            sleep(ROUND_INTERVAL).await;
            let Some(term) = self.leading_term() else {
                if next_follower_search <= Instant::now() {
                    self.search_as_follower(&chain).await;
                    next_follower_search = Instant::now() + Duration::from_secs(chain.rollup.schedule().slot_duration);
                }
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

    async fn search_as_follower(&mut self, chain: &ChainHandles) {
        let unknown = chain.keystore.attesters().map(|entry| entry.address).filter(|key| self.is_unknown(key)).collect();
        let selected = self.policy.select_as_follower(unknown);
        if selected.is_empty() || !self.signs_for_official_nodes() {
            return;
        }
        match search_all_rollups(chain, &selected, current_slot(chain)).await {
            Ok(used) => self.policy.conclude_as_follower(selected, &used),
            Err(refusal) => tracing::warn!(reason = refusal.message, "cannot check whether new keys are at work, retrying"),
        }
    }

    async fn admit(&mut self, chain: &ChainHandles, term: u64) -> Result<(), CommandRefused> {
        self.postponed.retain(|_, next_check| Instant::now() < *next_check);
        let Some(round) = self.gather(chain, term).await? else { return Ok(()) };
        let mut selected = self.policy.select(&round);
        selected.retain(|attester| !self.postponed.contains_key(attester));
        if selected.is_empty() {
            return Ok(());
        }
        self.context.require_room(selected.len())?;
        let used = search_all_rollups(chain, &selected, round.begun).await?;
        let next_check = Instant::now() + Duration::from_secs(round.schedule.slot_duration);
        self.postponed.extend(used.uncertain.iter().map(|attester| (*attester, next_check)));
        // Read the time again, because a slot may have begun during the search.
        let begun = self.context.begun_slot(Usage::DropIn).await?;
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
        let (begun, schedule) = (self.context.begun_slot(Usage::DropIn).await?, chain.rollup.schedule());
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
        Some(format!("{} attester(s), such as {first}, are not admitted, because {reason}", unknown.count() + 1))
    }

    fn follower_warnings(&self, chain: &ChainHandles) -> Vec<StatusWarning> {
        let keystore = chain.keystore.attesters().map(|entry| entry.address).collect();
        self.describe(self.policy.at_work().intersection(&keystore), AT_WORK_REASON).into_iter().map(not_admitted).collect()
    }

    fn leader_warnings(&self, now: Slot, failure: Option<&CommandRefused>) -> Vec<StatusWarning> {
        let uncertain = "L1 does not show whether their keys are at work: check ETHEREUM_HOSTS, or run `ollin attester add`";
        let limited = format!(
            "a login's inserts admit at most {INSERT_QUOTA} attesters in an epoch, and leave {RESERVED_PLACES} places free: run `ollin \
             attester add` if the keys are yours, and replace the nodes' secrets if they are not"
        );
        let messages = [
            self.describe(self.policy.at_work(), AT_WORK_REASON),
            self.describe(self.postponed.keys(), uncertain),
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
async fn search_all_rollups(chain: &ChainHandles, keys: &BTreeSet<Address>, begun: Slot) -> Result<RecentUse, CommandRefused> {
    let (mut total, until) = (RecentUse::default(), chain.rollup.schedule().slot_start(begun));
    let rollups = chain.rollups.all();
    for rollup in &rollups {
        let found = RecentUse::search(&rollup.l1, keys, until, RECENT_SLOTS).await;
        let found = found.map_err(|error| refused("l1", format!("rollup {} cannot be searched: {error}", rollup.address())))?;
        if found.is_none() && rollups.iter().all(|other| other.schedule().genesis_time <= rollup.schedule().genesis_time) {
            let remedy = "upgrade Ollin, or use `ollin attester add`";
            return Err(refused("release", format!("the release of rollup {} cannot be searched: {remedy}", rollup.address())));
        }
        let found = found.unwrap_or_default();
        total.attestations.extend(found.attestations);
        total.uncertain.extend(found.uncertain);
    }
    Ok(total)
}
