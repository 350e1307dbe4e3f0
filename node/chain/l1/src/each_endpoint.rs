//! Sends the same query to every L1 endpoint separately, without failover.

use std::sync::Arc;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::{Inner, L1};
use crate::endpoint::PoolEndpoint;
use crate::endpoint_health::{EndpointHealth, EndpointState};
use crate::error::L1Error;
use crate::pool::EndpointPool;
use crate::reader::ContractReader;
use crate::rollup_basics::{RollupBasics, SYNCED_WITHIN_HOURS, age_hours};

/// The result of a query to one specific endpoint, made without failover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointResponse<T> {
    /// The endpoint's scheme, host and port.
    pub url_redacted: String,
    /// The endpoint's result, or `None` if the query failed or was skipped. An endpoint is skipped if it is in backoff after
    /// recent failures, is not in sync, or serves another chain.
    pub answer: Option<T>,
}

impl L1 {
    /// Runs `question` against every configured endpoint concurrently. Each call receives an `L1` handle that uses only that
    /// endpoint, with the usual timeout for each request.
    pub async fn query_each_endpoint<T, F>(&self, question: impl Fn(L1) -> F) -> Vec<EndpointResponse<T>>
    where
        F: Future<Output = Result<T, L1Error>>,
    {
        query_each(&self.inner.reader.pool, EndpointHealth::is_due, |endpoint| question(self.with_only_endpoint(endpoint))).await
    }

    /// Returns a handle to the same rollup that sends all requests to `endpoint` only.
    pub(crate) fn with_only_endpoint(&self, endpoint: &Arc<PoolEndpoint>) -> Self {
        let Inner { reader, http, config, contracts, constants, follower, .. } = self.inner.as_ref();
        let inner = Inner {
            reader: ContractReader::new(reader.pool.only(endpoint)),
            http: http.clone(),
            config: Arc::clone(config),
            contracts: *contracts,
            constants: constants.clone(),
            last_head: Mutex::default(),
            committees: Mutex::default(),
            beacon_genesis: Mutex::default(),
            osaka: Arc::clone(&self.inner.osaka),
            follower: Arc::clone(follower),
        };
        Self { inner: Arc::new(inner) }
    }
}

impl RollupBasics {
    /// Runs `question` against every configured endpoint concurrently, like [`L1::query_each_endpoint`].
    pub async fn query_each_endpoint<T, F>(&self, question: impl Fn(Self) -> F) -> Vec<EndpointResponse<T>>
    where
        F: Future<Output = Result<T, L1Error>>,
    {
        let pool = &self.reader.pool;
        query_each(pool, EndpointHealth::is_due, |endpoint| question(self.with_pool(pool.only(endpoint)))).await
    }

    /// Runs `question` like [`Self::query_each_endpoint`], for a decision that cannot be undone. A request is repeated after a server
    /// error, a broken connection or a pause of one second, so that these do not silence an endpoint that disagrees with the others.
    /// That can take some seconds.
    pub async fn query_each_endpoint_with_retries<T, F>(&self, question: impl Fn(Self) -> F) -> Vec<EndpointResponse<T>>
    where
        F: Future<Output = Result<T, L1Error>>,
    {
        query_each_with_retries(&self.reader.pool, |pool| question(self.with_pool(pool))).await
    }

    fn with_pool(&self, pool: EndpointPool) -> Self {
        let mut rollup = self.clone();
        rollup.reader = ContractReader::new(pool);
        rollup
    }
}

/// Runs `question` on a pool of each endpoint alone. An endpoint in backoff is asked too, if it has failed only once or has only
/// requested a short pause.
pub(crate) async fn query_each_with_retries<T, F>(
    pool: &EndpointPool,
    question: impl Fn(EndpointPool) -> F,
) -> Vec<EndpointResponse<T>>
where
    F: Future<Output = Result<T, L1Error>>,
{
    let may_ask = |health: &EndpointHealth, now| {
        health.is_due(now) || matches!(health.state(), EndpointState::BrieflyPaused | EndpointState::FailedOnce)
    };
    query_each(pool, may_ask, |endpoint| question(pool.only_with_retries(endpoint))).await
}

async fn query_each<T, F>(
    pool: &EndpointPool,
    may_ask: fn(&EndpointHealth, Instant) -> bool,
    question: impl Fn(&Arc<PoolEndpoint>) -> F,
) -> Vec<EndpointResponse<T>>
where
    F: Future<Output = Result<T, L1Error>>,
{
    let now = Instant::now();
    let asked = pool.endpoints().iter().map(|endpoint| {
        let asked = {
            let health = endpoint.health.lock();
            // Skip an endpoint whose head is hours old, such as a node in its initial sync. Its stale responses would
            // contradict the other endpoints for days.
            let is_synced = health.head().is_none_or(|head| age_hours(head.timestamp) < SYNCED_WITHIN_HOURS);
            may_ask(&health, now) && health.state() != EndpointState::OtherChain && is_synced
        };
        let asked = asked.then(|| question(endpoint));
        async move {
            let said = |error: &L1Error| tracing::debug!(endpoint = %endpoint.redacted, %error, "L1 endpoint failed a query sent to each endpoint");
            let answer = match asked {
                Some(asked) => asked.await.inspect_err(said).ok(),
                None => None,
            };
            EndpointResponse { url_redacted: endpoint.redacted.clone(), answer }
        }
    });
    join_all(asked).await
}
