//! Remembers the meanings of recent statements. A node sends the full text with every duty, and parsing it would delay each one.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::classifier::{StatementFault, classify};
use super::statement::Statement;

/// The maximum number of texts kept. A release of the official node sends seven, and a text has at most the 64 KiB of a frame.
const MAX_CACHED_STATEMENTS: usize = 64;

type Meaning = Result<Arc<Statement>, StatementFault>;

/// The meanings of the most recently used statements. All connections share them, behind a lock that is held for a single lookup.
pub(super) struct StatementCache {
    /// The texts with their meanings, the most recently used first.
    recent: Mutex<VecDeque<(String, Meaning)>>,
    /// The permit to parse. There is only one, so that a flood of new texts occupies at most one processor.
    parser: Semaphore,
}

impl StatementCache {
    pub(super) fn new() -> Self {
        Self { recent: Mutex::default(), parser: Semaphore::new(1) }
    }

    /// Returns the meaning of a statement. A text that is in the cache never waits for the parser.
    pub(super) async fn classify(&self, text: &str) -> Meaning {
        if let Some(meaning) = self.find(text) {
            return meaning;
        }
        let _permit = self.parser.acquire().await.expect("the semaphore is never closed");
        // A node sends its first claims on several connections at once, so the text may have been parsed meanwhile.
        if let Some(meaning) = self.find(text) {
            return meaning;
        }
        let owned = text.to_owned();
        let meaning = spawn_blocking(move || classify(&owned).map(Arc::new)).await.unwrap_or(Err(StatementFault::ParserFailed));
        // A failure to start the parser's thread says nothing about the text.
        if meaning != Err(StatementFault::ParserFailed) {
            self.remember(text, meaning.clone());
        }
        meaning
    }

    fn find(&self, text: &str) -> Option<Meaning> {
        let mut recent = self.recent.lock();
        let position = recent.iter().position(|(known, _)| known == text)?;
        let (text, meaning) = recent.remove(position)?;
        recent.push_front((text, meaning.clone()));
        Some(meaning)
    }

    /// Adds a text. If the cache is full, a refused text makes room before any accepted one does.
    fn remember(&self, text: &str, meaning: Meaning) {
        let mut recent = self.recent.lock();
        recent.push_front((text.to_owned(), meaning));
        if recent.len() > MAX_CACHED_STATEMENTS {
            let refused = recent.iter().rposition(|(_, meaning)| meaning.is_err());
            recent.remove(refused.unwrap_or(MAX_CACHED_STATEMENTS));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::classifier::samples::UPDATE;

    #[tokio::test]
    async fn a_flood_of_new_statements_neither_grows_the_cache_nor_displaces_a_statement_in_use() {
        let cache = StatementCache::new();
        let update = cache.classify(UPDATE).await.unwrap();
        for number in 0..2 * MAX_CACHED_STATEMENTS {
            cache.classify(&format!("SELECT {number} FROM nothing")).await.unwrap_err();
        }
        for number in 0..2 * MAX_CACHED_STATEMENTS {
            cache.classify(&format!("DELETE FROM validator_duties WHERE slot = {number}")).await.unwrap();
            let _busy_parser = cache.parser.acquire().await.unwrap();
            let cached = futures::FutureExt::now_or_never(cache.classify(UPDATE));
            assert!(Arc::ptr_eq(&update, &cached.unwrap().unwrap()));
        }
        assert_eq!(cache.recent.lock().len(), MAX_CACHED_STATEMENTS);
    }
}
