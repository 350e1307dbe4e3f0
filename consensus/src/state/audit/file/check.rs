//! The offline check of audit files. It recomputes the hash chain and looks for altered records and for duties with two roots.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_guard::Duty;
use ollin_protocol::units::SigningRoot;

use super::super::{AuditEvent, AuditHead, AuditPage, AuditRecord, RollupEvent};
use super::{FORMAT, Header, RecordLine, VERSION};

/// A running check of one replica's audit files. Add the files (segments) oldest first.
#[derive(Debug, Default)]
pub struct AuditCheck {
    cluster: Option<String>,
    /// The record count and hash of the audit trail before the first checked record.
    base: AuditHead,
    head: AuditHead,
    records: u64,
    gaps: Vec<AuditGap>,
    /// The root of each duty, by its rollup. The records of the first rollup name no address.
    bound: BTreeMap<(Option<Address>, Duty), SigningRoot>,
    /// The chain's hash after each record, by record number. It is used to compare the audit trails of two replicas.
    hashes: BTreeMap<u64, [u8; 32]>,
    torn: bool,
}

/// A range of audit records that is missing from a replica's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditGap {
    /// The number of the first missing record.
    pub first: u64,
    /// The number of the first record after the gap.
    pub next: u64,
}

/// The result of checking a replica's audit files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditSummary {
    pub cluster: String,
    /// The record count and hash of the audit trail before the first checked record.
    pub base: AuditHead,
    /// The record count and hash of the audit trail after the last checked record.
    pub head: AuditHead,
    pub records: u64,
    /// The number of distinct duties that the checked records bind.
    pub duties: u64,
    /// The ranges of records that are missing between the files.
    pub gaps: Vec<AuditGap>,
    /// True if the last line of the audit files is incomplete, because the replica was killed while writing it. The replica
    /// rewrites the line at its next start.
    pub torn: bool,
}

/// A problem found while checking audit files.
#[derive(Debug, thiserror::Error)]
pub enum AuditFault {
    /// The first line of the file is not an audit header.
    #[error("the first line is not an audit header")]
    Header {
        #[source]
        source: serde_json::Error,
    },
    /// The header names another file format.
    #[error("format is {found:?}, expected {FORMAT:?}")]
    Format { found: String },
    /// The file has a format version that this binary cannot read.
    #[error("audit version {found}, this binary reads {VERSION}")]
    Version { found: u64 },
    /// A line cannot be parsed as an audit record.
    #[error("line {line} is not an audit record")]
    Line {
        /// The line number in the file, counted from 1.
        line: u64,
        #[source]
        source: serde_json::Error,
    },
    /// A record has an unexpected number, which means that a record was removed or inserted.
    #[error("line {line} holds record {found}, expected record {expected}")]
    Number {
        /// The line number in the file, counted from 1.
        line: u64,
        found: u64,
        expected: u64,
    },
    /// An audit record's stored hash differs from the recomputed hash, so the record, its hash or an earlier record was altered.
    #[error("record {number} has hash {found}, computed {computed}: it or one before it was changed")]
    Hash {
        number: u64,
        found: String,
        /// The hash computed from the record and the previous hash.
        computed: String,
    },
    /// A segment (one audit file) does not start where the previous segment ends.
    #[error("a segment begins at {found}, the one before ends at {expected}")]
    Segment {
        /// The record count and hash at which the audit file starts, according to its header.
        found: AuditHead,
        /// The record count and hash at which the previous audit file ends.
        expected: AuditHead,
    },
    /// The audit files come from different clusters.
    #[error("a segment belongs to cluster {found}, but the others belong to {expected}")]
    OtherCluster { found: String, expected: String },
    /// A duty is bound to two different roots. This is the equivocation that the signing log exists to prevent.
    #[error("record {number} binds {duty} to {second}, it was bound to {first} before")]
    TwoRoots {
        /// The number of the record that binds the second root.
        number: u64,
        duty: Duty,
        first: SigningRoot,
        second: SigningRoot,
    },
    /// Two audit trails have different hashes for the same record, so their histories differ.
    #[error("record {number} has hash {one} in one audit and {other} in another")]
    Diverged { number: u64, one: String, other: String },
    /// The audit files hold more records than the signing log that they were copied from.
    #[error("the audit ends at {found}, the log that it was copied from at {log}")]
    Ahead { found: AuditHead, log: AuditHead },
    #[error("there is no audit file to check")]
    Empty,
}

impl AuditCheck {
    /// Checks the text of the next audit file and adds its records. A last line without a newline is ignored.
    ///
    /// # Errors
    /// The first [`AuditFault`] that is found.
    pub fn add_segment(&mut self, text: &str) -> Result<(), AuditFault> {
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        let mut lines = (1..).zip(text[..whole].lines());
        let header = Header::parse(lines.next().map_or("", |(_, line)| line))?;
        self.begin(&header)?;
        for (line, text) in lines {
            let RecordLine { record, hash } = serde_json::from_str(text).map_err(|source| AuditFault::Line { line, source })?;
            self.record(line, &record, hash)?;
        }
        self.torn = whole < text.len();
        Ok(())
    }

    fn begin(&mut self, header: &Header) -> Result<(), AuditFault> {
        match &self.cluster {
            None => (self.base, self.head, self.cluster) = (header.base, header.base, Some(header.cluster.clone())),
            Some(cluster) if *cluster != header.cluster => {
                return Err(AuditFault::OtherCluster { found: header.cluster.clone(), expected: cluster.clone() });
            }
            Some(_) if header.base == self.head => {}
            Some(_) if header.base.count > self.head.count => {
                self.gaps.push(AuditGap { first: self.head.count, next: header.base.count });
                self.head = header.base;
            }
            Some(_) => return Err(AuditFault::Segment { found: header.base, expected: self.head }),
        }
        Ok(())
    }

    fn record(&mut self, line: u64, record: &AuditRecord, found: String) -> Result<(), AuditFault> {
        let number = record.number;
        if number != self.head.count {
            return Err(AuditFault::Number { line, found: number, expected: self.head.count });
        }
        self.head = self.head.after(record);
        let computed = hex::encode(self.head.hash);
        if found != computed {
            return Err(AuditFault::Hash { number, found, computed });
        }
        self.records += 1;
        self.hashes.insert(number, self.head.hash);
        let rollup = if let AuditEvent::OnRollup { rollup, .. } = record.event { Some(rollup) } else { None };
        if let AuditEvent::Duties { slot, kind, attesters, root }
        | AuditEvent::OnRollup { event: RollupEvent::Duties { slot, kind, attesters, root }, .. } = &record.event
        {
            for attester in attesters {
                let duty = Duty { slot: *slot, kind: *kind, attester: *attester };
                let first = *self.bound.entry((rollup, duty)).or_insert(*root);
                if first != *root {
                    return Err(AuditFault::TwoRoots { number, duty, first, second: *root });
                }
            }
        }
        Ok(())
    }

    /// Checks that another replica's audit trail has the same hash for every record that both trails contain.
    ///
    /// # Errors
    /// [`AuditFault::OtherCluster`], [`AuditFault::Diverged`].
    pub fn compare_with_replica(&self, other: &Self) -> Result<(), AuditFault> {
        if let (Some(found), Some(expected)) = (&other.cluster, &self.cluster)
            && found != expected
        {
            return Err(AuditFault::OtherCluster { found: found.clone(), expected: expected.clone() });
        }
        let differing = self.hashes.iter().find_map(|(number, one)| {
            let other = other.hashes.get(number).filter(|other| *other != one)?;
            Some(AuditFault::Diverged { number: *number, one: hex::encode(one), other: hex::encode(other) })
        });
        differing.map_or(Ok(()), Err)
    }

    /// Checks that the audit files were copied from the signing log whose latest audit records are in `page`.
    ///
    /// # Errors
    /// [`AuditFault::Diverged`] if a hash differs, or [`AuditFault::Ahead`] if the log has lost records that are in the files.
    pub fn compare_with_log(&self, page: &AuditPage) -> Result<(), AuditFault> {
        let mut log = page.base;
        for record in &page.records {
            log = log.after(record);
            if let Some(copied) = self.hashes.get(&record.number)
                && *copied != log.hash
            {
                let (one, other) = (hex::encode(copied), hex::encode(log.hash));
                return Err(AuditFault::Diverged { number: record.number, one, other });
            }
        }
        if self.head.count > log.count { Err(AuditFault::Ahead { found: self.head, log }) } else { Ok(()) }
    }

    /// Checks whether `hash` is the chain's hash at some point of the checked audit trail.
    pub fn contains(&self, hash: &[u8; 32]) -> bool {
        self.base.hash == *hash || self.head.hash == *hash || self.hashes.values().any(|held| held == hash)
    }

    /// Returns a summary of the files checked so far.
    pub fn summary(&self) -> AuditSummary {
        AuditSummary {
            cluster: self.cluster.clone().unwrap_or_default(),
            base: self.base,
            head: self.head,
            records: self.records,
            duties: u64::try_from(self.bound.len()).unwrap_or(u64::MAX),
            gaps: self.gaps.clone(),
            torn: self.torn,
        }
    }
}
