//! Runs a benchmark in `bench-libraries`, a separate program that links the release build of the libraries.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use ollin_bench_report::ReportSection;
use ollin_tests::official::launcher_path;
use ollin_tests::program::program;

use crate::setting::BenchSettings;

pub(super) fn answer(setting: &BenchSettings, name: &'static str) -> Result<ReportSection> {
    let mut command = Command::new(program("bench-libraries")?);
    command.arg(name).arg(&setting.directory);
    if setting.peers.is_some() {
        command.arg("--official").arg(launcher_path()?);
    }
    if setting.smoke {
        command.arg("--smoke");
    }
    let output = command.stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "bench-libraries has failed (above)");
    let mut section = ReportSection::new(name);
    section.line(String::from_utf8(output.stdout)?.trim_end());
    Ok(section)
}
