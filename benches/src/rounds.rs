//! Collects the results of repeated measurements. Each round measures the systems one after another, so that they are compared
//! under the same conditions.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use crate::fleet::Fleet;
use crate::lower_bound::LatencyLowerBound;
use crate::report::{ReportSection, ms};
use crate::request::{CallLatencies, Load};
use crate::sample::Figures;

/// The results of a benchmark's repetitions (rounds), grouped by measured system and number of concurrent callers. Also holds
/// each round's lower bound on latency, which is one disk sync plus one round trip.
#[derive(Default)]
pub(crate) struct Rounds {
    figures: BTreeMap<(String, usize), Vec<Figures>>,
    floors: Vec<LatencyLowerBound>,
    /// The names of the measured systems, in the order in which they were first added.
    subjects: Vec<String>,
}

impl Rounds {
    pub(crate) fn floor(&mut self, floor: LatencyLowerBound) {
        self.floors.push(floor);
    }

    pub(crate) fn add(&mut self, subject: &str, callers: usize, timed: &CallLatencies) -> Result<()> {
        let figures = Figures::of(timed).with_context(|| format!("{subject}: nothing was measured with {callers} callers"))?;
        self.figures.entry((subject.to_owned(), callers)).or_default().push(figures);
        if !self.subjects.iter().any(|known| known == subject) {
            self.subjects.push(subject.to_owned());
        }
        Ok(())
    }

    pub(crate) fn median(&self, subject: &str, callers: usize) -> Option<Figures> {
        Figures::median(self.figures.get(&(subject.to_owned(), callers))?)
    }

    pub(crate) fn median_floor(&self) -> Result<LatencyLowerBound> {
        LatencyLowerBound::median(&self.floors).context("no floor was measured")
    }

    /// Adds one row of median results for each measured system and number of concurrent callers to the table in `section`. Call
    /// [`Self::head`] first to start the table. `what` is a prefix for each row's label.
    pub(crate) fn rows(&self, what: &str, section: &mut ReportSection) {
        for subject in &self.subjects {
            for ((_, callers), rounds) in self.figures.iter().filter(|((of, _), _)| of == subject) {
                let Some(Figures { claim, total, per_second }) = Figures::median(rounds) else { continue };
                section.row([
                    format!("{what}{subject}"),
                    callers.to_string(),
                    ms(claim.p50_us),
                    ms(claim.p99_us),
                    ms(claim.p999_us),
                    ms(total.p50_us),
                    ms(total.p99_us),
                    ms(total.p999_us),
                    per_second.to_string(),
                ]);
            }
        }
    }

    pub(crate) fn head(section: &mut ReportSection) {
        section.head([
            "",
            "callers",
            "claim p50, ms",
            "p99",
            "p99.9",
            "with signature p50, ms",
            "p99",
            "p99.9",
            "duties a second",
        ]);
    }
}

/// Waits until the cluster has a leader and all replicas have caught up, then runs `load` on the leader.
pub(crate) fn load(fleet: &mut Fleet, load: Load) -> Result<CallLatencies> {
    let leader = fleet.wait_until_settled()?;
    fleet.load(leader, load)
}
