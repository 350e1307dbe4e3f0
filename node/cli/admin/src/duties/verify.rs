//! Implements `ollin duties verify`, which checks audit files and interchange files without a replica or a network.

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use anyhow::{Context, bail};
use ollin_consensus::state::audit::file::{AuditCheck, AuditFault, AuditSummary, FORMAT};
use ollin_duty_monitor::audit_file::segments;
use ollin_guard::interchange::Interchange;
use ollin_text::{counted, counted_as, limit};
use serde::Serialize;
use serde_json::json;

/// The result of verifying one audit trail or interchange file that was named on the command line.
#[derive(Debug, Serialize)]
pub(super) struct PathReport {
    path: PathBuf,
    #[serde(flatten)]
    finding: PathFinding,
}

#[derive(Debug, Serialize)]
#[serde(tag = "is", rename_all = "snake_case")]
enum PathFinding {
    Audit {
        cluster: String,
        records: u64,
        duties: u64,
        first_record: u64,
        head_records: u64,
        head: String,
        gaps: Vec<(u64, u64)>,
        torn: bool,
    },
    Interchange {
        chain_id: u64,
        rollup: Address,
        attesters: usize,
        unreleased: usize,
        frozen: usize,
        duties: usize,
        stop_line: u64,
    },
    Fault {
        fault: String,
    },
}

/// The output of `ollin duties verify`, which covers every audit trail and interchange file named on the command line.
#[derive(Debug, Serialize)]
pub(super) struct VerifyReport {
    pub(super) valid: bool,
    reports: Vec<PathReport>,
    /// The problems that do not belong to a single file: audits that disagree or lack the hash given with `--head`, and a
    /// `--rollup` without a file.
    faults: Vec<String>,
}

/// Verifies every path, then checks that the audits agree with each other and that each contains the hash `head`.
///
/// # Errors
/// If a path cannot be read, or is neither an audit nor an interchange file.
pub(super) fn verify(paths: &[PathBuf], head: Option<&[u8; 32]>) -> anyhow::Result<VerifyReport> {
    let (mut reports, mut audits, mut faults) = (Vec::new(), Vec::new(), Vec::new());
    for path in paths {
        let finding = match read(path)? {
            VerifyInput::Audit(checked) => match checked {
                Ok(check) => {
                    let finding = PathFinding::of(&check.summary());
                    audits.push((path.clone(), *check));
                    finding
                }
                Err(fault) => PathFinding::Fault { fault: ollin_consensus::format_error_chain(&fault) },
            },
            VerifyInput::Interchange(bytes) => match ollin_text::decode(&bytes).map(|text| Interchange::parse(text.as_bytes())) {
                Ok(Ok(file)) => PathFinding::of_file(&file),
                Ok(Err(fault)) => PathFinding::Fault { fault: ollin_consensus::format_error_chain(&fault) },
                Err(encoding) => PathFinding::Fault { fault: encoding.to_string() },
            },
        };
        reports.push(PathReport { path: path.clone(), finding });
    }
    for ((one_path, one), (other_path, other)) in audits.iter().zip(audits.iter().skip(1)) {
        if let Err(fault) = one.compare_with_replica(other) {
            faults.push(format!("{} and {} disagree: {fault}", one_path.display(), other_path.display()));
        }
    }
    if let Some(head) = head {
        let without = audits.iter().filter(|(_, audit)| !audit.contains(head));
        faults.extend(without.map(|(path, _)| format!("{} does not pass through {}", path.display(), hex::encode(head))));
        if audits.is_empty() {
            faults.push("--head was given, but none of the paths is a valid audit".to_owned());
        }
    }
    let valid = faults.is_empty() && !reports.iter().any(|report| matches!(report.finding, PathFinding::Fault { .. }));
    Ok(VerifyReport { valid, reports, faults })
}

enum VerifyInput {
    Audit(Result<Box<AuditCheck>, AuditFault>),
    Interchange(Vec<u8>),
}

/// Reads the audit or interchange file at `path`. A directory must be an audit directory, or a data directory that contains one.
/// A file counts as an audit segment if its first line is an audit header.
fn read(path: &Path) -> anyhow::Result<VerifyInput> {
    let within = path.join("audit");
    let directory = if within.is_dir() { &within } else { path };
    if directory.is_dir() {
        let segments = segments(directory)?;
        if segments.is_empty() {
            bail!("{} holds no audit: it has no segment such as {:020}.jsonl", directory.display(), 0);
        }
        return Ok(VerifyInput::Audit(check_segments(&segments)?.map(Box::new)));
    }
    let bytes = contents(path)?;
    let first = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let format = serde_json::from_slice::<serde_json::Value>(first).ok();
    if format.is_some_and(|header| header["format"] == json!(FORMAT)) {
        let mut check = Box::<AuditCheck>::default();
        return Ok(VerifyInput::Audit(check.add_segment(&String::from_utf8_lossy(&bytes)).map(|()| check)));
    }
    Ok(VerifyInput::Interchange(bytes))
}

/// Reads and verifies the audit in a directory. Returns `None` if the directory has no audit segment.
///
/// # Errors
/// The outer error means that the audit cannot be read. The inner error means that it is invalid.
pub(crate) fn read_audit(directory: &Path) -> anyhow::Result<Result<Option<AuditCheck>, AuditFault>> {
    let segments = if directory.is_dir() { segments(directory)? } else { Vec::new() };
    if segments.is_empty() {
        return Ok(Ok(None));
    }
    Ok(check_segments(&segments)?.map(Some))
}

fn contents(path: &Path) -> anyhow::Result<Vec<u8>> {
    let bytes = ollin_text::read_bytes(path, limit::INTERCHANGE).with_context(|| format!("{} cannot be read", path.display()))?;
    Ok(ollin_text::to_utf8(&bytes).into_owned())
}

/// Checks one segment after the other. Invalid UTF-8 is replaced rather than rejected, so that the check can report where the
/// damage is.
fn check_segments(segments: &[PathBuf]) -> anyhow::Result<Result<AuditCheck, AuditFault>> {
    let mut check = AuditCheck::default();
    for path in segments {
        if let Err(fault) = check.add_segment(&String::from_utf8_lossy(&contents(path)?)) {
            return Ok(Err(fault));
        }
    }
    Ok(Ok(check))
}

impl PathFinding {
    fn of(summary: &AuditSummary) -> Self {
        Self::Audit {
            cluster: summary.cluster.clone(),
            records: summary.records,
            duties: summary.duties,
            first_record: summary.base.count,
            head_records: summary.head.count,
            head: hex::encode(summary.head.hash),
            gaps: summary.gaps.iter().map(|gap| (gap.first, gap.next)).collect(),
            torn: summary.torn,
        }
    }

    fn of_file(file: &Interchange) -> Self {
        let attester_entries = || file.attesters().values();
        Self::Interchange {
            chain_id: file.chain_id(),
            rollup: file.rollup(),
            attesters: file.attesters().len(),
            unreleased: attester_entries().filter(|attester_entry| !attester_entry.released).count(),
            frozen: attester_entries().filter(|attester_entry| attester_entry.frozen.is_some()).count(),
            duties: file.duties().len(),
            stop_line: file.stop_line().get(),
        }
    }

    fn lines(&self) -> Vec<String> {
        match self {
            Self::Fault { fault } => vec![format!("NOT VALID: {fault}")],
            Self::Audit { cluster, records, duties, first_record, head_records, head, gaps, torn } => {
                let mut lines = vec![
                    format!(
                        "audit of cluster {cluster}: {}, {}, each with one root",
                        counted_as(records, "record holds", "records hold"),
                        counted_as(duties, "duty", "duties")
                    ),
                    format!("from record {first_record} to {head_records}, head {head}"),
                ];
                lines.extend(gaps.iter().map(|(first, next)| {
                    format!("records {first} to {} are not here: this replica got a snapshot instead", next.saturating_sub(1))
                }));
                lines.extend(torn.then(|| "the last line was cut: the replica writes it again at its next start".to_owned()));
                lines
            }
            Self::Interchange { chain_id, rollup, attesters, unreleased, frozen, duties, stop_line } => {
                let mut lines = vec![
                    format!("interchange file for rollup {rollup} on chain {chain_id}: the checksum holds"),
                    format!(
                        "{}, {}, stop line {stop_line}",
                        counted(attesters, "attester"),
                        counted_as(duties, "duty", "duties")
                    ),
                ];
                if *unreleased > 0 {
                    lines.push(format!(
                        "{} not released: the cluster that wrote it may sign on",
                        counted_as(unreleased, "attester was", "attesters were")
                    ));
                }
                if *frozen > 0 {
                    lines.push(format!(
                        "{} frozen for having signed elsewhere",
                        counted_as(frozen, "attester is", "attesters are")
                    ));
                }
                lines
            }
        }
    }
}

impl VerifyReport {
    /// Adds a fault for each of `rollups` that has no valid interchange file. One such file holds the duties of one rollup.
    pub(super) fn requiring_files_of(mut self, rollups: &[Address]) -> Self {
        for wanted in rollups {
            let is_wanted =
                |report: &PathReport| matches!(report.finding, PathFinding::Interchange { rollup, .. } if rollup == *wanted);
            if !self.reports.iter().any(is_wanted) {
                self.valid = false;
                self.faults.push(format!(
                    "no path is an interchange file for rollup {wanted}: write one with `ollin duties export --rollup`. An audit \
                     covers every rollup, and needs no --rollup"
                ));
            }
        }
        self
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for PathReport { path, finding } in &self.reports {
            text += &format!("{}\n", path.display());
            for line in finding.lines() {
                text += &format!("  {line}\n");
            }
        }
        for fault in &self.faults {
            text += &format!("NOT VALID: {fault}\n");
        }
        text
    }
}
