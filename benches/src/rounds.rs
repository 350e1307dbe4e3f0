//! Collects the results of repeated measurements. Each round measures the systems one after another, so that they are compared
//! under the same conditions.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use crate::load::CallLatencies;
use crate::sample::Figures;

/// The results of a benchmark's repetitions (rounds), grouped by measured system and number of concurrent callers.
#[derive(Default)]
pub(crate) struct Rounds {
    figures: BTreeMap<(String, usize), Vec<Figures>>,
}

impl Rounds {
    pub(crate) fn add(&mut self, subject: &str, callers: usize, timed: CallLatencies) -> Result<()> {
        let figures = Figures::of(timed).with_context(|| format!("{subject}: nothing was measured with {callers} callers"))?;
        self.figures.entry((subject.to_owned(), callers)).or_default().push(figures);
        Ok(())
    }

    pub(crate) fn median(&self, subject: &str, callers: usize) -> Option<Figures> {
        Figures::median(self.figures.get(&(subject.to_owned(), callers))?)
    }
}
