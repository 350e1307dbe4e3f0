//! Tells the other replicas what became of this replica's L1 transactions, and keeps what they tell.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use futures::future::{join, join_all};
use ollin_consensus::{RecordedAttempt, ServiceLink, SigningLog, runtime};
use ollin_link::{Service, ServiceId};
use ollin_protocol::units::ReplicaId;
use ollin_publisher::{AccountRecord, EndpointRefusal, SendRecord};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::judge::LandingHistory;

const LANDING_SERVICE: Service<LandingReport, LandingReport> = Service::new(ServiceId::LandingReports);
/// The interval at which an unchanged report is sent again, for a replica that has missed it.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The results of all replicas' L1 transactions since their starts. Clones share the same state.
#[derive(Clone, Default)]
pub struct LandingReports {
    record: watch::Sender<SendRecord>,
    history: watch::Sender<LandingHistory>,
    others: watch::Sender<BTreeMap<ReplicaId, LandingReport>>,
}

/// A replica's report. Replicas send it to each other, so its fields never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LandingReport {
    pub(super) history: LandingHistory,
    pub(super) accounts: BTreeMap<Address, AccountRecord>,
}

impl LandingReports {
    /// Returns the record that this replica's publisher must write.
    pub const fn record(&self) -> &watch::Sender<SendRecord> {
        &self.record
    }

    /// Returns the latest refusal of a transaction of `publisher`, with the replica that got it. `own` is this replica's id.
    pub fn last_refusal(&self, own: ReplicaId, publisher: Address) -> Option<(ReplicaId, EndpointRefusal)> {
        let refusals = self.records_of(publisher).into_iter();
        let refusals = refusals.filter_map(|(replica, record)| Some((replica.unwrap_or(own), record.last_refusal?)));
        refusals.max_by_key(|(_, refusal)| (refusal.slot, refusal.at_ms))
    }

    /// Returns the hash of the transaction of `attempt`, if it is the last that a replica has sent from that account.
    pub fn transaction_hash(&self, attempt: &RecordedAttempt) -> Option<B256> {
        let mut sent = self.records_of(attempt.request.publisher).into_iter().filter_map(|(_, record)| record.last_sent);
        sent.find(|sent| sent.nonce == attempt.request.nonce && sent.number == attempt.number).map(|sent| sent.hash)
    }

    pub(super) fn histories(&self) -> Vec<(ReplicaId, LandingHistory)> {
        self.others.borrow().iter().map(|(replica, report)| (*replica, report.history)).collect()
    }

    pub(super) fn set_history(&self, history: LandingHistory) {
        self.history.send_if_modified(|known| std::mem::replace(known, history) != history);
    }

    /// Sends this replica's report to the other full replicas whenever it changes, and answers theirs. This never returns.
    pub async fn exchange(&self, log: &SigningLog) {
        let (link, requests) = log.link(LANDING_SERVICE);
        let answer = requests.serve(|from, report| {
            self.store(from, report);
            Some(self.own())
        });
        let tell = async {
            let mut record = self.record.subscribe();
            let mut history = self.history.subscribe();
            loop {
                join_all(link.full_members().into_iter().map(|member| self.exchange_with(&link, member))).await;
                tokio::select! {
                    biased;
                    _ = record.changed() => {}
                    _ = history.changed() => {}
                    () = runtime::sleep(REPEAT_INTERVAL) => {}
                }
            }
        };
        join(answer, tell).await;
    }

    async fn exchange_with(&self, link: &ServiceLink<LandingReport, LandingReport>, replica: ReplicaId) {
        let known = self.others.borrow().get(&replica).cloned();
        let Ok(response) = link.ask(replica, &self.own(), REQUEST_TIMEOUT).await else { return };
        // A request of that replica may have overtaken the response, and is then the newer report.
        let is_overtaken = self.others.borrow().get(&replica) != known.as_ref();
        if !is_overtaken {
            self.store(replica, response);
        }
    }

    fn own(&self) -> LandingReport {
        LandingReport { history: *self.history.borrow(), accounts: self.record.borrow().accounts.clone() }
    }

    pub(super) fn store(&self, from: ReplicaId, report: LandingReport) {
        self.others.send_modify(|others| drop(others.insert(from, report)));
    }

    /// Returns each replica's record of `publisher`. This replica's comes first, and has no id.
    fn records_of(&self, publisher: Address) -> Vec<(Option<ReplicaId>, AccountRecord)> {
        let own = self.record.borrow().accounts.get(&publisher).map(|record| (None, record.clone()));
        let others = self.others.borrow();
        let theirs =
            others.iter().filter_map(|(replica, report)| Some((Some(*replica), report.accounts.get(&publisher)?.clone())));
        own.into_iter().chain(theirs).collect()
    }
}
