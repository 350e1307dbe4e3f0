//! Asks the full replicas whether the cluster can sign, and answers their requests. A witness hears no official node and holds no
//! key, and a replica that has just started may have outdated records, so both depend on the others.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join;
use ollin_consensus::{SigningLog, runtime};
use ollin_judgement::SigningOpinion;
use ollin_link::{Service, ServiceId};
use ollin_protocol::units::ReplicaId;
use tokio::sync::watch;

const OPINION_SERVICE: Service<(), SigningOpinion> = Service::new(ServiceId::Opinions);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The further wait of a replica that is sure of its own opinion. It needs the others' only for their lost keys.
const WAIT_WHILE_SURE: Duration = Duration::from_millis(4_500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves this replica's `own` opinion, and keeps those of the `others` current, forever. For `start_grace`, which the pace
/// stretches, it asks as often as a replica that is not sure.
pub async fn exchange_opinions(
    log: SigningLog,
    start_grace: Duration,
    own: watch::Receiver<SigningOpinion>,
    others: watch::Sender<BTreeMap<ReplicaId, SigningOpinion>>,
) {
    let (link, requests) = log.link(OPINION_SERVICE);
    let ask = async {
        let (started, mut own) = (runtime::now(), own.clone());
        loop {
            others.send_replace(link.ask_all(link.full_members(), &(), REQUEST_TIMEOUT).await);
            runtime::sleep(POLL_INTERVAL).await;
            if runtime::elapsed(started) > log.pace().stretch(start_grace) {
                drop(runtime::timeout(WAIT_WHILE_SURE, own.wait_for(|opinion| !opinion.is_sure)).await);
            }
        }
    };
    join(requests.serve(|_, ()| Some(own.borrow().clone())), ask).await;
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_fuzz::Fuzz;
    use ollin_link::Message;

    use super::*;

    #[test]
    fn an_opinion_has_a_stable_encoding_and_a_fuzzed_one_survives_a_round_trip() {
        let opinion = SigningOpinion { obstacle: Some("x".to_owned()), is_sure: true, lost_keys: vec![Address::repeat_byte(7)] };
        let encoded = opinion.to_message().to_vec();
        assert_eq!(encoded, [[1, 1, 1, b'x', 1, 1, 20].as_slice(), &[7; 20]].concat());
        Fuzz::new("signing-opinion").seeds([encoded]).run(|bytes| {
            let Some(opinion) = SigningOpinion::from_message(bytes) else { return };
            assert_eq!(SigningOpinion::from_message(&opinion.to_message()), Some(opinion));
        });
    }
}
