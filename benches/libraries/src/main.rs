//! The benchmarks that call Ollin's state trees and virtual machine directly. The program `bench` runs this one, and takes the table
//! that it prints.
//!
//! This program depends on no crate with test hooks. Its release build can therefore link the libraries that were compiled for the
//! package.

#![allow(clippy::print_stdout, reason = "a program that prints figures")]

mod avm;
mod state;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Parser, ValueEnum};

#[derive(Parser)]
#[command(about = "Measures one of Ollin's libraries, and its official counterpart in the same run")]
struct LibrarySettings {
    library: Library,
    /// An empty directory for the stores.
    directory: PathBuf,
    /// The script that `deploy/setup/official-node` prints. Without it, only Ollin is measured.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Do a very short run that only checks that the benchmark works.
    #[arg(long)]
    smoke: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Library {
    State,
    Avm,
}

impl LibrarySettings {
    /// Returns `full` in a normal run, and 1 in a smoke run.
    const fn repetitions(&self, full: u64) -> u64 {
        if self.smoke { 1 } else { full }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }
}

fn main() -> Result<()> {
    let settings = LibrarySettings::parse();
    let section = match settings.library {
        Library::State => state::answer(&settings)?,
        Library::Avm => avm::answer(&settings)?,
    };
    print!("{}", section.text());
    Ok(())
}
