//! Finds the programs of this build, and describes short runs of `ollin`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::child::ProcessSpec;

/// Returns the path of the program `name` from this build. `tests/run` names a directory with copies of the programs in
/// `OLLIN_TEST_PROGRAMS`. Without that variable, the program is taken from cargo's output directory.
///
/// # Errors
/// When the program has not been built.
pub fn program(name: &str) -> Result<PathBuf> {
    let own = std::env::current_exe()?;
    // Cargo puts test binaries into a folder `build` beside the programs.
    let test_folder = own.ancestors().nth(4).filter(|directory| directory.ends_with("build"));
    let built = test_folder.unwrap_or(&own).parent().context("the harness has no directory")?;
    let path = path_from_environment("OLLIN_TEST_PROGRAMS").unwrap_or_else(|| built.to_owned()).join(name);
    ensure!(path.is_file(), "{} was not built: run cargo build --workspace --features ollin/failpoints", path.display());
    Ok(path)
}

/// Returns the path of the previous release's `ollin`, which `tests/run` builds.
pub(crate) fn previous_program() -> Result<PathBuf> {
    path_from_environment("OLLIN_PREVIOUS_RELEASE")
        .context("set OLLIN_PREVIOUS_RELEASE to what `deploy/setup/earlier-release` prints")
}

/// Returns the directory for everything that tests download, build or leave for inspection.
///
/// # Errors
/// When the environment names no such directory.
pub fn cache_directory() -> Result<PathBuf> {
    let in_home = || Some(path_from_environment("HOME")?.join(".cache/ollin"));
    let directory = path_from_environment("OLLIN_CACHE").or_else(in_home).context("neither OLLIN_CACHE nor HOME is set")?;
    Ok(std::path::absolute(directory)?)
}

fn path_from_environment(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Returns the last JSON object in `output` that starts at the beginning of a line.
pub fn last_json(output: &str) -> Option<serde_json::Value> {
    let lines = output.match_indices("\n{").map(|(at, _)| at + 1).chain(output.starts_with('{').then_some(0));
    let start = lines.max()?;
    serde_json::Deserializer::from_str(&output[start..]).into_iter().next()?.ok()
}

/// Returns the process description for a short-lived `ollin` command.
///
/// # Errors
/// When `ollin` was not built.
pub fn command(name: &str, arguments: &[String], log: PathBuf) -> Result<ProcessSpec> {
    Ok(ProcessSpec {
        name: format!("ollin {name}"),
        program: program("ollin")?,
        arguments: arguments.iter().map(Into::into).collect(),
        environment: BTreeMap::new(),
        log,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_json_object_is_extracted_from_mixed_command_output() {
        let output = "a warning\n{\n  \"n\": {\n  \"of\": 1 }\n}\nanother\n{\"n\":2}\nthe end\n";
        assert_eq!(last_json(output), Some(serde_json::json!({ "n": 2 })));
        assert_eq!(last_json("{\"n\":1}\n"), Some(serde_json::json!({ "n": 1 })));
        assert_eq!(last_json("nothing {here}"), None);
    }
}
