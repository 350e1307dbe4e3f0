//! Reads and writes the files of variables that Compose and systemd give to a process.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ollin_text::lines;

use crate::settings::CONTAINER_KEYSTORE;

/// The values that the systemd unit or the Compose file sets anyway.
const DEFAULTS: [(&str, &str); 6] = [
    ("DATA_DIRECTORY", "/var/lib/ollin"),
    ("KEY_STORE_DIRECTORY", "/etc/ollin/keys"),
    ("OLLIN_CLUSTER_DIRECTORY", "/etc/ollin/cluster"),
    ("DATA_DIRECTORY", "./data"),
    ("KEY_STORE_DIRECTORY", "./keys"),
    ("OLLIN_CLUSTER_DIRECTORY", "./cluster"),
];

pub type EnvVariables = BTreeMap<String, String>;

/// Returns the last value of each variable, and leaves out those without an effect.
pub fn parse(text: &str) -> EnvVariables {
    let mut variables = parse_all(text);
    variables.retain(|name, value| has_effect(name, value));
    variables
}

/// Returns the last value of each variable, even if it is empty.
pub(super) fn parse_all(text: &str) -> EnvVariables {
    let assignments = lines(text).filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
    let assignments = assignments.filter(|(name, _)| is_name(name.trim()));
    assignments.map(|(name, value)| (name.trim().to_owned(), value_in(value))).collect()
}

/// Checks whether a variable matters. An empty one counts as unset, but an empty path of the keystore turns the keystore off.
pub(super) fn has_effect(name: &str, value: &str) -> bool {
    !value.is_empty() || [CONTAINER_KEYSTORE, "KEY_STORE_DIRECTORY"].contains(&name)
}

/// Checks whether the variable only repeats a default of the `runtime`.
pub fn is_default(runtime: crate::Runtime, name: &str, value: &str) -> bool {
    DEFAULTS.contains(&(name, value)) && value.starts_with('/') == (runtime == crate::Runtime::Systemd)
}

/// Formats variables so that Compose and systemd read the same values.
pub(super) fn format(variables: &EnvVariables) -> Result<String> {
    let mut text = String::new();
    for (name, value) in variables {
        // Neither message shows its text, which may hold an API key.
        ensure!(is_name(name), "a setting's name has other characters than letters, digits and `_`: correct it in cluster.toml");
        ensure!(
            !value.contains(['\'', '\\']) && !value.contains(char::is_control) && !value.contains("${"),
            "the value of {name} has `'`, `\\`, `${{` or a line break, which Compose and systemd read differently: percent-encode \
             it in a URL, or choose another value"
        );
        let quote = if value.contains(['$', '#', '"', '`']) {
            "'"
        } else if value.contains(char::is_whitespace) {
            "\""
        } else {
            ""
        };
        text.extend([name, "=", quote, value, quote, "\n"]);
    }
    Ok(text)
}

/// Makes the changes from `old` to `new` in a file's text. Its other lines stay as they are.
pub(super) fn with_changes(text: &str, old: &EnvVariables, new: &EnvVariables) -> Result<String> {
    let is_changed = |name: &String| old.get(name) != new.get(name);
    let kept = lines(text).filter(|line| !parse(line).keys().any(is_changed)).flat_map(|line| [line, "\n"]);
    Ok(String::from_iter(kept) + &format(&new.clone().into_iter().filter(|(name, _)| is_changed(name)).collect())?)
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Removes the quotes around a value, and a comment after it.
fn value_in(text: &str) -> String {
    let quoted = ['\'', '"'].into_iter().find_map(|quote| text.trim().strip_prefix(quote)?.split_once(quote));
    quoted.map_or_else(|| text.split_once(" #").map_or(text, |(value, _)| value).trim(), |(value, _)| value).to_owned()
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    const SAMPLE: &str = "# A=0\nA=1\nexport A = 2 # two\r\nB='x # $y'\nC=\"a b\" # c\nD=\n";

    #[test]
    fn the_last_value_counts_without_its_quotes_and_its_comment() {
        assert_eq!(format(&parse(SAMPLE)).unwrap(), "A=2\nB='x # $y'\nC=\"a b\"\n");
    }

    #[test]
    fn a_fuzzed_file_of_variables_is_refused_or_survives_a_round_trip() {
        Fuzz::new("env-file").seeds([SAMPLE.as_bytes().to_vec()]).run(|bytes| {
            let variables = parse(&String::from_utf8_lossy(bytes));
            assert!(format(&variables).ok().is_none_or(|text| parse(&text) == variables));
        });
    }
}
