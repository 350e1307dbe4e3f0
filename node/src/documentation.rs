//! Generates shell completions and man pages from the definition of the command line.

use std::path::Path;

use anyhow::Context;
use clap::CommandFactory;
use clap_complete::Shell;
use ollin_console::out;

use crate::cli::Cli;

pub(crate) fn print_completions(shell: Shell) {
    // The generator panics if its output is closed, so it writes to memory first.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "ollin", &mut script);
    out!("{}", String::from_utf8_lossy(&script));
}

/// Writes one man page for `ollin`, and one for each of its subcommands.
pub(crate) fn write_man_pages(directory: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), directory))
        .with_context(|| format!("the man pages cannot be written to {}", directory.display()))
}
