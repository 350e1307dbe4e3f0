//! One question to every endpoint by itself.

use std::sync::Arc;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::{Inner, L1};
use crate::endpoint::Endpoint;
use crate::error::L1Error;
use crate::outline::{SYNCED_WITHIN_HOURS, age_hours};
use crate::reader::Reader;

/// What one endpoint answered when nothing else could answer in its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointAnswer<T> {
    /// Scheme, host and port.
    pub url_redacted: String,
    /// `None` if it failed, or failed a moment ago and is not asked again yet, or is not in sync, or serves another chain.
    pub answer: Option<T>,
}

impl L1 {
    /// Puts `question` to every configured endpoint, to all at the same time. It is given an L1 that has this endpoint only; each request
    /// in it may take as long as any other.
    pub async fn ask_each<T, F>(&self, question: impl Fn(L1) -> F) -> Vec<EndpointAnswer<T>>
    where
        F: Future<Output = Result<T, L1Error>>,
    {
        let now = Instant::now();
        let asked = self.inner.reader.pool.endpoints().iter().map(|endpoint| {
            let asked = {
                let health = endpoint.health.lock();
                // One that syncs from nothing, or stood still for long, knows the past only: it would contradict the others for days.
                let is_synced = health.head().is_none_or(|head| age_hours(head.timestamp) < SYNCED_WITHIN_HOURS);
                health.is_due(now) && !health.is_foreign() && is_synced
            };
            let asked = asked.then(|| question(self.through(endpoint)));
            async move {
                let said = |error: &L1Error| tracing::debug!(endpoint = %endpoint.redacted, %error, "asked by itself, it does not answer");
                let answer = match asked {
                    Some(asked) => asked.await.inspect_err(said).ok(),
                    None => None,
                };
                EndpointAnswer { url_redacted: endpoint.redacted.clone(), answer }
            }
        });
        join_all(asked).await
    }

    /// The same L1, as one endpoint sees it.
    pub(crate) fn through(&self, endpoint: &Arc<Endpoint>) -> Self {
        let Inner { reader, http, config, contracts, constants, prober, .. } = self.inner.as_ref();
        let inner = Inner {
            reader: Reader::new(reader.pool.only(endpoint)),
            http: http.clone(),
            config: Arc::clone(config),
            contracts: *contracts,
            constants: constants.clone(),
            last_head: Mutex::default(),
            committees: Mutex::default(),
            osaka: Arc::clone(&self.inner.osaka),
            prober: Arc::clone(prober),
        };
        Self { inner: Arc::new(inner) }
    }
}
