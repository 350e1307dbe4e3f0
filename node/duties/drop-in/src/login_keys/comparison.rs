//! Compares the replicas' login keys files and secrets files. Each replica applies only its own, and a client may choose any
//! replica.
//!
//! Only a replica with a file asks, and both sides learn the other's fingerprint. If a replica refuses the request, its
//! login keys count as different, and nothing is known of its secrets.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::B256;
use ollin_consensus::SigningLog;
use ollin_link::{Service, ServiceId};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::LoginKeys;
use crate::activity::PortActivity;
use crate::listener::AccessControl;
use crate::secrets::Secrets;

const LOGIN_KEYS_SERVICE: Service<Restrictions, Restrictions> = Service::new(ServiceId::LoginKeys);
const SECRETS_SERVICE: Service<Restrictions, Restrictions> = Service::new(ServiceId::Secrets);
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for which a difference must last before it is reported, and for which it is remembered without being seen again.
/// Replicas reload their files at different moments, and one that is starting does not respond yet.
const SETTLING_TIME: Duration = Duration::from_secs(5);

/// The restrictions at one replica's ports. It is both the request and the response, so a change needs a new version of the
/// service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Restrictions {
    NoPorts,
    NoFile,
    File(B256),
}

/// The replicas whose restrictions differ from this replica's, each with the first and the last time at which that was seen.
#[derive(Default)]
struct Differences(BTreeMap<ReplicaId, (Instant, Instant)>);

/// Compares this replica's files with those of the others, and publishes the result in `activity`.
pub(crate) async fn compare_forever(log: &SigningLog, access: &AccessControl, activity: &PortActivity) -> ! {
    let login_keys = || access.login_keys.as_ref().map(LoginKeys::fingerprint);
    let secrets = || access.secrets.as_ref().map(Secrets::fingerprint);
    tokio::select! {
        never = compare_file(log, LOGIN_KEYS_SERVICE, login_keys, |replicas| activity.set_other_login_keys(replicas)) => never,
        never = compare_file(log, SECRETS_SERVICE, secrets, |replicas| activity.set_other_secrets(replicas)) => never,
    }
}

async fn compare_file(
    log: &SigningLog,
    service: Service<Restrictions, Restrictions>,
    fingerprint: impl Fn() -> Option<B256>,
    publish: impl Fn(Vec<ReplicaId>),
) -> ! {
    let own = || fingerprint().map_or(Restrictions::NoFile, Restrictions::File);
    let ((link, requests), differences) = (log.link(service), Mutex::new(Differences::default()));
    let record = |replica: ReplicaId, theirs: Option<Restrictions>| {
        if theirs.is_some() || service.id == ServiceId::LoginKeys {
            differences.lock().record(replica, own(), theirs, Instant::now());
        }
    };
    let asking = async {
        loop {
            sleep(ROUND_INTERVAL).await;
            if own() != Restrictions::NoFile {
                let replicas = link.replicas();
                let responses = link.ask_all(replicas.clone(), &own(), RESPONSE_TIMEOUT).await;
                replicas.into_iter().for_each(|replica| record(replica, responses.get(&replica).copied()));
            }
            publish(differences.lock().lasting(Instant::now()));
        }
    };
    let answering = requests.serve(|from, theirs| {
        record(from, Some(theirs));
        Some(own())
    });
    tokio::join!(answering, asking).0
}

/// Tells the other replicas that this one has no ports for official nodes, and therefore needs no login keys file.
pub async fn report_absent_ports(log: SigningLog) {
    log.link(LOGIN_KEYS_SERVICE).1.serve(|_, _| Some(Restrictions::NoPorts)).await
}

impl Differences {
    /// Records another replica's restrictions, which are `None` if it has not stated them.
    fn record(&mut self, replica: ReplicaId, own: Restrictions, theirs: Option<Restrictions>, now: Instant) {
        if theirs == Some(own) || theirs == Some(Restrictions::NoPorts) {
            self.0.remove(&replica);
        } else {
            self.0.entry(replica).or_insert((now, now)).1 = now;
        }
    }

    fn lasting(&mut self, now: Instant) -> Vec<ReplicaId> {
        self.0.retain(|_, (_, last)| now.saturating_duration_since(*last) < SETTLING_TIME);
        let lasting = self.0.iter().filter(|(_, (first, last))| last.saturating_duration_since(*first) >= SETTLING_TIME);
        lasting.map(|(replica, _)| *replica).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_reported_while_it_lasts_unless_the_other_replica_has_no_ports() {
        let (own, start) = (Restrictions::File(B256::ZERO), Instant::now());
        let other = Restrictions::File(B256::repeat_byte(1));
        for (theirs, count) in
            [(Some(other), 1), (Some(Restrictions::NoFile), 1), (None, 1), (Some(own), 0), (Some(Restrictions::NoPorts), 0)]
        {
            let mut differences = Differences::default();
            let counts = [start, start + SETTLING_TIME / 2, start + SETTLING_TIME].map(|now| {
                differences.record(ReplicaId::new(2), own, theirs, now);
                differences.lasting(now).len()
            });
            assert_eq!(counts, [0, 0, count], "{theirs:?}");
            assert_eq!(differences.lasting(start + 2 * SETTLING_TIME), [], "the other replica has stopped");
        }
    }
}
