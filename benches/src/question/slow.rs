//! Measures how long duties wait when the links between the replicas are slow, beside writes to etcd. Both have their default timers.
//!
//! Each cell of a table has a cluster of its own. The clusters are nearly idle, so the cells of one table run side by side.

mod subject;
mod waits;

use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use ollin_bench_report::ReportSection;
use ollin_dev_l1::RollupProfile;
use ollin_tests::program::program;
use ollin_tests::test_chain::TestChain;
use tokio::task::spawn_blocking;

use crate::drop_in;
use crate::plot::{ChartLine, Labels, svg};
use crate::setting::BenchSettings;
use subject::{Subject, System};
use waits::Waits;

const ROUND_TRIPS_MS: [u32; 5] = [0, 250, 500, 1000, 2000];

/// The fault that one table is about.
#[derive(Clone, Copy)]
enum Condition {
    AllLinksSlow,
    LeaderKilled,
}

/// The lengths of the phases of one cell.
#[derive(Clone, Copy)]
struct Phases {
    /// The time from the start of the delay to the measurement.
    lead: Duration,
    measured: Duration,
}

/// The result of one system at one round trip.
struct Cell {
    system: &'static str,
    round_trip_ms: u32,
    waits: Waits,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    drop_in::block_on(measure(setting))
}

async fn measure(setting: &BenchSettings) -> Result<ReportSection> {
    let profile = if setting.smoke { RollupProfile::Demo } else { RollupProfile::Failover };
    let site = TestChain::start(profile, &setting.path("slow")).await?;
    let mut systems = vec![("Ollin", System::Ollin(program("ollin")?))];
    systems.extend(setting.peer_program.clone().map(|ollin| ("the peer", System::Ollin(ollin))));
    systems.extend(setting.peers.as_ref().map(|_| ("etcd", System::Etcd)));
    let mut section = ReportSection::new("slow");
    for condition in [Condition::AllLinksSlow, Condition::LeaderKilled] {
        let cells = measure_table(setting, &site, &systems, condition).await?;
        condition.report(&cells, &mut section)?;
    }
    Ok(section)
}

/// Returns the cells of one table, ordered by round trip.
async fn measure_table(
    setting: &BenchSettings,
    site: &TestChain,
    systems: &[(&'static str, System)],
    condition: Condition,
) -> Result<Vec<Cell>> {
    let round_trips_ms = if setting.smoke { &ROUND_TRIPS_MS[1..2] } else { &ROUND_TRIPS_MS[..] };
    let mut subjects = Vec::new();
    // Starting all clusters at once would starve them.
    for &round_trip_ms in round_trips_ms {
        for (number, (name, system)) in systems.iter().enumerate() {
            let folder = format!("{}-{round_trip_ms}-{number}", condition.plot_file().trim_end_matches(".svg"));
            subjects.push((*name, round_trip_ms, Subject::start(system, site, &folder).await?));
        }
    }
    let phases = condition.phases(setting);
    // Each cell gets a thread, because a client's login would otherwise add to the waits in the other cells.
    let threads = subjects.into_iter().map(|(system, round_trip_ms, subject)| {
        spawn_blocking(move || {
            let waits = drop_in::block_on(condition.measure(subject, Duration::from_millis(round_trip_ms.into()), phases))?;
            Ok(Cell { system, round_trip_ms, waits })
        })
    });
    try_join_all(threads).await?.into_iter().collect()
}

impl Condition {
    const fn phases(self, setting: &BenchSettings) -> Phases {
        let [lead_s, measured_s] = match self {
            _ if setting.smoke => [0, 1],
            Self::AllLinksSlow => [30, 60],
            Self::LeaderKilled => [10, 40],
        };
        Phases { lead: Duration::from_secs(lead_s), measured: Duration::from_secs(measured_s) }
    }

    async fn measure(self, mut subject: Subject, round_trip: Duration, phases: Phases) -> Result<Waits> {
        subject.await_first_success().await?;
        match self {
            Self::AllLinksSlow => {
                subject.delay_all(round_trip);
                Waits::measure(&mut subject, phases.lead, Duration::ZERO).await;
            }
            Self::LeaderKilled => {
                let far_follower = (subject.leader().await? + 2) % 3;
                subject.delay(far_follower, round_trip);
                Waits::measure(&mut subject, phases.lead, Duration::ZERO).await;
                let leader = subject.leader().await?;
                subject.kill(leader)?;
                subject.delay_all(round_trip);
            }
        }
        Ok(Waits::measure(&mut subject, phases.measured, waits::LAST_WAIT).await)
    }

    const fn plot_file(self) -> &'static str {
        match self {
            Self::AllLinksSlow => "benchmarks-slow-links.svg",
            Self::LeaderKilled => "benchmarks-slow-survivors.svg",
        }
    }

    /// Adds this condition's table and plot to `section`.
    fn report(self, cells: &[Cell], section: &mut ReportSection) -> Result<()> {
        let (title, x) = match self {
            Self::AllLinksSlow => ("All links are slow", "every round trip, ms"),
            Self::LeaderKilled => ("The leader is killed", "the survivors' round trip, ms"),
        };
        section.line(format!("\n**{title}**"));
        section.head([x, "system", "duties or writes", "median wait, s", "longest"]);
        let mut lines: Vec<ChartLine> = Vec::new();
        for Cell { system, round_trip_ms, waits } in cells {
            let [count, median, longest] = waits.figures();
            section.row([round_trip_ms.to_string(), (*system).to_owned(), count, median, longest]);
            let position = lines.iter().position(|line| line.name == *system).unwrap_or_else(|| {
                lines.push(ChartLine { name: (*system).to_owned(), ..ChartLine::default() });
                lines.len() - 1
            });
            let x = f64::from(*round_trip_ms);
            match waits.longest() {
                Some(longest) => lines[position].points.push((x, longest.as_secs_f64())),
                None => lines[position].failures.push(x),
            }
        }
        section.line(format!("\n![{title}]({})", self.plot_file()));
        section.plot(self.plot_file(), svg(&Labels { title, x, y: "longest wait, s" }, &lines)?);
        Ok(())
    }
}
