//! Simulates a slow disk by delaying every sync.

use std::time::Duration;

use ollin_consensus::{Disk, DiskBatch, DiskError, StoreTable, TableRecord};

/// A wrapper around the real disk that sleeps after each sync. The written data does not count as durable until the sleep ends.
pub(crate) struct SlowDisk {
    disk: Box<dyn Disk>,
    delay: Duration,
}

impl SlowDisk {
    pub(crate) fn new(disk: Box<dyn Disk>, delay: Duration) -> Self {
        Self { disk, delay }
    }
}

impl Disk for SlowDisk {
    fn place(&self) -> String {
        self.disk.place()
    }

    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<bytes::Bytes>, DiskError> {
        self.disk.get(table, key)
    }

    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_> {
        self.disk.scan(table, first)
    }

    fn write(&self, batch: DiskBatch) -> Result<(), DiskError> {
        self.disk.write(batch)
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.disk.sync()?;
        std::thread::sleep(self.delay);
        Ok(())
    }
}
