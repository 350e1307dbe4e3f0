//! Asks the full replicas whether the cluster can sign, and answers their requests. A witness hears no official node and holds no
//! key, and a replica that has just started may have outdated records, so both depend on the others.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::future::{join, join_all};
use ollin_consensus::{MemberKind, SigningLog};
use ollin_link::{Audience, Service, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// The request is empty, and the response is a [`SigningOpinion`].
const OPINION_SERVICE: Service = Service { number: 23, version: 1, audience: Audience::Members, queue: 16 };
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The further wait of a replica that is sure of its own opinion. It needs the others' only for their lost keys.
const WAIT_WHILE_SURE: Duration = Duration::from_millis(4_500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// A replica's own judgement of whether the cluster can sign. Replicas send it to each other, so its fields never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SigningOpinion {
    /// The reason why the cluster cannot sign. Every reader may see it.
    pub(crate) obstacle: Option<String>,
    /// False if the replica may lack facts that others have.
    pub(crate) is_sure: bool,
    /// The attesters whose keys the replica remembers, and finds at no replica.
    pub(crate) lost_keys: Vec<Address>,
}

/// The opinions of the other full replicas that have answered the latest request.
pub(crate) type SigningOpinions = BTreeMap<ReplicaId, SigningOpinion>;

/// Serves this replica's `own` opinion, and keeps those of the `others` current, forever.
pub(crate) async fn run(log: SigningLog, own: watch::Receiver<SigningOpinion>, others: watch::Sender<SigningOpinions>) {
    let (link, mut requests) = log.link(OPINION_SERVICE);
    let answer = async {
        while let Some(ServiceRequest { reply, .. }) = requests.recv().await {
            // An error only means that the other replica has stopped waiting.
            drop(reply.send(OPINION_SERVICE.encode(&*own.borrow())));
        }
    };
    let request_opinion = |id: ReplicaId| {
        let link = &link;
        let timeout = log.pace().extend(REQUEST_TIMEOUT);
        async move {
            let response = link.ask(id, &OPINION_SERVICE.encode(&()), timeout).await.ok()?;
            Some((id, OPINION_SERVICE.decode::<SigningOpinion>(&response)?))
        }
    };
    let ask = async {
        let (started, mut own) = (Instant::now(), own.clone());
        loop {
            let mut members = log.leadership().members();
            members.retain(|member| member.kind == MemberKind::Full && member.id != log.replica());
            let requests = Vec::from_iter(members.iter().map(|member| request_opinion(member.id)));
            let responses = join_all(requests).await;
            others.send_replace(responses.into_iter().flatten().collect());
            tokio::time::sleep(POLL_INTERVAL).await;
            if started.elapsed() > log.pace().stretch(crate::START_GRACE) {
                drop(tokio::time::timeout(WAIT_WHILE_SURE, own.wait_for(|opinion| !opinion.is_sure)).await);
            }
        }
    };
    join(answer, ask).await;
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn an_opinion_has_a_stable_encoding_and_a_fuzzed_one_survives_a_round_trip() {
        let opinion = SigningOpinion { obstacle: Some("x".to_owned()), is_sure: true, lost_keys: vec![Address::repeat_byte(7)] };
        let encoded = OPINION_SERVICE.encode(&opinion).to_vec();
        assert_eq!(encoded, [[1, 1, 1, b'x', 1, 1, 20].as_slice(), &[7; 20]].concat());
        Fuzz::new("signing-opinion").seeds([encoded]).run(|bytes| {
            let Some(opinion) = OPINION_SERVICE.decode::<SigningOpinion>(bytes) else { return };
            assert_eq!(OPINION_SERVICE.decode(&OPINION_SERVICE.encode(&opinion)), Some(opinion));
        });
    }
}
