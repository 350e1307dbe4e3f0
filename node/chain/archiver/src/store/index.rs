//! The index that finds transactions by the topics of their logs, and blocks by the archive root after them.
//!
//! The index is derived from the stored blocks. Older releases write to the same store without updating the index. The index
//! therefore records the last block that it covers, and is extended to the tip when the store is opened.

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::header::TreeSnapshot;
use ollin_protocol::units::BlockNumber;
use rocksdb::{Direction, IteratorMode, PrefixRange, ReadOptions, WriteBatch};

use super::{ArchiverStore, ArchiverTable, key};
use crate::error::ArchiverError;
use crate::record::StoredBlock;
use crate::topic::LogTopic;
use crate::tx_position::TxPosition;

/// The database key that records how far the index of logs and archive roots extends. Its value is the archive snapshot after the
/// last indexed block.
const INDEXED_KEY: &[u8] = b"indexed";

impl ArchiverStore {
    pub(crate) fn block_by_archive(&self, root: Fr) -> Result<Option<StoredBlock>, ArchiverError> {
        let Some(number) = self.get(&root_key(root), "block of an archive root")? else { return Ok(None) };
        Ok(self.block(number)?.filter(|block| block.archive.root == root))
    }

    pub(crate) fn positions_of(
        &self,
        topic: LogTopic,
        from: TxPosition,
    ) -> impl Iterator<Item = Result<(TxPosition, usize), ArchiverError>> {
        let mut options = ReadOptions::default();
        options.set_iterate_range(PrefixRange(topic_prefix(topic)));
        self.db.iterator_opt(IteratorMode::From(&from.append_to(topic_prefix(topic)), Direction::Forward), options).map(|row| {
            let (key, count) = row.map_err(|source| self.database_error(source))?;
            let place = TxPosition::from_key(&key).ok_or_else(|| self.corrupt("the key of a topic".to_owned()))?;
            Ok((place, self.decode(&count, "count of logs")?))
        })
    }

    /// Adds a block's log topics and archive root to the lookup index. The block must directly follow the last indexed block.
    pub(super) fn index(&self, batch: &mut WriteBatch, block: &StoredBlock, effects: &[TxEffect]) -> Result<(), ArchiverError> {
        topic_rows(block, effects).try_for_each(|(key, count)| self.put(batch, key, &count))?;
        self.put(batch, root_key(block.archive.root), &block.number())?;
        self.put(batch, key(ArchiverTable::META, INDEXED_KEY), &block.archive)
    }

    /// Removes a block's log topics and archive root from the lookup index. The block must be the last indexed block.
    pub(super) fn unindex(&self, batch: &mut WriteBatch, block: &StoredBlock, effects: &[TxEffect]) -> Result<(), ArchiverError> {
        topic_rows(block, effects).for_each(|(key, _)| batch.delete(key));
        batch.delete(root_key(block.archive.root));
        self.put(batch, key(ArchiverTable::META, INDEXED_KEY), &block.header.last_archive)
    }

    /// Indexes the blocks that an earlier release stored without an index. Each block is written separately, so that the next
    /// start resumes the work if the process is killed.
    pub(super) fn complete_index(&self) -> Result<(), ArchiverError> {
        let missing = self.resume_index()?.get().saturating_add(1)..=self.height()?.get();
        if !missing.is_empty() {
            tracing::info!(from = missing.start(), to = missing.end(), "the logs of stored blocks are being indexed");
        }
        for number in missing.map(BlockNumber::new) {
            // A block may be missing, because earlier releases deleted old blocks.
            let Some(block) = self.block(number)? else { continue };
            let mut batch = WriteBatch::default();
            self.index(&mut batch, &block, &self.required_effects(&block)?)?;
            self.write(batch)?;
        }
        Ok(())
    }

    /// Returns the number of the last indexed block. If an older release unwound that block without updating the index, this
    /// clears the index and returns 0.
    fn resume_index(&self) -> Result<BlockNumber, ArchiverError> {
        let Some(archive) = self.get::<TreeSnapshot>(&key(ArchiverTable::META, INDEXED_KEY), "end of the index")? else {
            return Ok(BlockNumber::new(0));
        };
        if let Some(block) = self.block_by_archive(archive.root)? {
            return Ok(block.number());
        }
        let mut batch = WriteBatch::default();
        for table in [ArchiverTable::TOPIC, ArchiverTable::ROOT] {
            batch.delete_range(key(table, &[]), table.end());
        }
        batch.delete(key(ArchiverTable::META, INDEXED_KEY));
        self.write(batch).map(|()| BlockNumber::new(0))
    }
}

fn root_key(root: Fr) -> Vec<u8> {
    key(ArchiverTable::ROOT, &root.to_be_bytes())
}

/// Returns the common start of the database keys under which logs with `topic` are indexed. No topic's prefix is the start of
/// another topic's prefix, so a scan by prefix finds only one topic.
fn topic_prefix(topic: LogTopic) -> Vec<u8> {
    key(ArchiverTable::TOPIC, &postcard::to_vec(&topic).expect("numbers can be written"))
}

fn topic_rows(block: &StoredBlock, effects: &[TxEffect]) -> impl Iterator<Item = (Vec<u8>, usize)> {
    effects.iter().zip(TxPosition::all_in(block.number())).flat_map(|(effect, place)| {
        LogTopic::count_in(effect).into_iter().map(move |(topic, count)| (place.append_to(topic_prefix(topic)), count))
    })
}

#[cfg(test)]
impl ArchiverStore {
    /// Returns every key and value of the index of log topics and archive roots, for tests.
    pub(crate) fn index_rows(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let rows = self.db.iterator(IteratorMode::Start).map(Result::unwrap).map(|(key, value)| (key.to_vec(), value.to_vec()));
        rows.filter(|(row, _)| {
            [ArchiverTable::TOPIC.0, ArchiverTable::ROOT.0].contains(&row[0]) || *row == key(ArchiverTable::META, INDEXED_KEY)
        })
        .collect()
    }

    /// Runs `change` and then restores the index rows, to imitate an older release that does not maintain the index.
    pub(crate) fn without_index(&self, change: impl FnOnce()) {
        let before = self.index_rows();
        change();
        self.index_rows().into_iter().for_each(|(key, _)| self.db.delete(key).unwrap());
        before.into_iter().for_each(|(key, value)| self.db.put(key, value).unwrap());
    }
}
