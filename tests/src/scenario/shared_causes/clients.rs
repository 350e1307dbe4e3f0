//! The causes that come from the replicas' clients, and from the reader of their log.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_protocol::official::Family;

use super::{OPEN_FILES, SharedCauseScenario};
use crate::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, new_lock_token};
use crate::idle_clients::IdleClients;
use crate::log_collector::LogCollector;
use crate::rpc::Rpc;
use crate::scenario::alert_metrics::check_companion_metrics;
use crate::scenario::metrics::series;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

const IDLE_CLIENTS_PER_PORT: usize = 220;
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of log lines that a replica is made to write between two looks at its count of dropped lines.
const LINES_PER_ROUND: usize = 500;

impl SharedCauseScenario<'_> {
    pub(super) async fn idle_connections(&mut self) -> Result<()> {
        let addresses: Vec<_> = (1..=3).flat_map(|id| self.cluster.addresses(id)).collect();
        let _idle = IdleClients::connect(&addresses, IDLE_CLIENTS_PER_PORT).await?;
        for id in 1..=3 {
            let public = self.cluster.replica(id).public();
            probe(public, "/status").with_context(|| format!("probing replica {id} among idle clients"))?;
            let metrics = probe(public, "/metrics").with_context(|| format!("scraping replica {id} among idle clients"))?;
            let value = |name| series(&metrics, name).map(|(_, value)| value).next();
            let (open, limit) = (value("process_open_fds"), value("process_max_fds"));
            let has_room = limit == Some(OPEN_FILES[1].into()) && open.is_some_and(|open| open < 0.75 * f64::from(OPEN_FILES[1]));
            self.outcome.check(format!("replica {id} answers a probe, with {open:?} of {limit:?} files open"), has_room);
        }
        self.cluster.restart_gracefully(3).await?;
        self.check_all_sign("while idle clients fill all their ports, and after one of them has restarted").await
    }

    pub(super) async fn log_reader_hangs(&mut self, collectors: &[LogCollector]) -> Result<()> {
        let (access, directory) = (self.cluster.access("node-2", &[1, 2, 3]), self.site.directory.join("companion"));
        let (companion, its_collector) = CompanionProcess::start_with_collector(&access, &directory).await?;
        check_companion_metrics(&companion, &mut self.outcome).await?;
        collectors.iter().chain([&its_collector]).try_for_each(LogCollector::hang)?;
        // A restart makes every replica and the companion log, and must not wait for the reader either.
        self.cluster.restart_gracefully(self.cluster.leader().await?).await?;
        self.check_all_sign("while nobody reads their log").await?;
        companion.wait_for_replicas().await?;
        let mut node = SignerClient::new(companion.access.clone(), Family::V5, self.site.rollup)?;
        let signed = node.sign(&self.duty(TestDutyKind::Attestation)).await?;
        self.outcome.check("the companion serves its node while nobody reads its log", signed == SigningOutcome::Signed);

        // Each request without the admin key is logged.
        let stranger = Rpc::new(self.cluster.replica(1).admin().url())?;
        let dropped = || async {
            for _ in 0..LINES_PER_ROUND {
                drop(stranger.text("/cluster/status").await);
            }
            self.metric(1, "ollin_log_lines_dropped_total").await.filter(|lines| *lines > 0.0)
        };
        until("dropped lines", STEP_TIMEOUT, dropped).await?;
        collectors.iter().try_for_each(LogCollector::resume)?;
        let is_reported =
            || std::future::ready(self.cluster.replica(1).log_tail(50).contains("log lines were dropped").then_some(()));
        let reported = until("the report of dropped lines", STEP_TIMEOUT, is_reported).await;
        self.outcome.check("dropped lines are counted, and reported when the reader is back", reported.is_ok());
        Ok(())
    }

    /// Sends claims at the limits of their types to one leader after another, as a client that retries would.
    pub(super) async fn requests_that_reach_each_leader(&mut self) -> Result<()> {
        for _ in 0..2 {
            let leader = self.cluster.leader().await?;
            let (mut node, sound) = (self.node(leader % 3 + 1)?, self.duty(TestDutyKind::Attestation));
            node.node_id = "n".repeat(255);
            let unknown = TestDuty { attester: attester(9), ..sound.clone() };
            let far_ahead = TestDuty { slot: i64::MAX.unsigned_abs(), ..sound.clone() };
            let mut granted = 0;
            for duty in [unknown, far_ahead, TestDuty { slot: 0, ..sound }, self.duty(TestDutyKind::Block(u16::MAX))] {
                granted += usize::from(node.insert(&duty, &new_lock_token()).await.is_ok_and(|row| row["is_new"] == "t"));
            }
            let text = self.cluster.replica(leader % 3 + 1).public().text("/metrics").await?;
            let is_counted = text.contains(r#"ollin_official_refusals_total{reason="unbound"} 1"#);
            self.outcome.check(format!("leader {leader} grants none of four extreme claims"), granted == 0 && is_counted);
            self.cluster.restart_gracefully(leader % 3 + 1).await?;
            self.cluster.restart_gracefully(leader).await?;
        }
        self.check_all_sign("after two leaders have handled those claims").await
    }
}

/// Requests `path` on a new connection, and returns the response.
///
/// The call blocks the harness's only thread on purpose. As a task, it would wait behind thousands of idle clients between
/// connecting and sending, and the replica would rightly close its connection as one more idle client.
fn probe(server: &Rpc, path: &str) -> Result<String> {
    let address = server.url().trim_start_matches("http://");
    let mut stream = TcpStream::connect_timeout(&address.parse()?, PROBE_TIMEOUT)?;
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(response.starts_with("HTTP/1.1 200"), "{path} answered: {response}");
    Ok(response)
}
