//! Finds the lines that give a node its attesters in a file of variables. This module does no IO.

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256};
use ollin_keystore::document::TableAccount;

/// An assignment, which may go on over several lines.
pub(super) struct Assignment {
    name: String,
    value: String,
    /// The numbers of its lines, counted from 1.
    pub(super) lines: BTreeSet<usize>,
}

impl Assignment {
    pub(super) fn all_in(text: &str) -> Vec<Self> {
        let mut assignments = Vec::<Self>::new();
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
            if let Some(open) = assignments.last_mut().filter(|last| last.goes_on()) {
                open.value.extend(["\n", line]);
                open.lines.insert(number);
            } else if let Some((name, value)) = line.split_once(['=', ':']) {
                let name = name.trim().trim_start_matches("export ").trim();
                if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                    assignments.push(Self { name: name.to_owned(), value: value.trim().to_owned(), lines: [number].into() });
                }
            }
        }
        assignments
    }

    pub(super) fn private_keys(&self) -> impl Iterator<Item = B256> {
        words(&self.value).filter_map(|word| word.parse().ok())
    }

    fn goes_on(&self) -> bool {
        let has_open_quote =
            ['"', '\''].into_iter().any(|quote| self.value.strip_prefix(quote).is_some_and(|rest| !rest.contains(quote)));
        has_open_quote || self.value.ends_with('\\')
    }
}

/// Returns the assignments without which `variable` loses `attesters`, or `None` if it has one of them from another place.
pub(super) fn assignments_of<'a>(
    variable: &str,
    attesters: &BTreeSet<Address>,
    all: &[&'a Assignment],
) -> Option<Vec<&'a Assignment>> {
    let covers = |chosen: &[&Assignment]| attesters.is_subset(&chosen.iter().flat_map(|one| accounts_in(&one.value)).collect());
    let named = Vec::from_iter(all.iter().copied().filter(|one| one.name == variable));
    if covers(&named) {
        return Some(named);
    }
    // A Compose file may build the variable from others. An address in those may be a coinbase, so only keys count.
    let has_key = |one: &Assignment| one.private_keys().filter_map(address_of).any(|address| attesters.contains(&address));
    let indirect = Vec::from_iter(all.iter().copied().filter(|one| one.name == variable || has_key(one)));
    covers(&indirect).then_some(indirect)
}

/// Checks whether a Compose file or a unit gives `variable` one of `attesters` itself, or refuses to work without a value.
pub(super) fn is_fixed(variable: &str, attesters: &BTreeSet<Address>, settings: &str) -> bool {
    let lines = settings.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.filter_map(|line| line.split_once(variable)).any(|(_, value)| {
        let is_required = value.contains("${") && value.contains('?');
        is_required || accounts_in(value).any(|account| attesters.contains(&account))
    })
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric())
}

/// Returns the addresses in a text, and those of the private keys in it.
fn accounts_in(text: &str) -> impl Iterator<Item = Address> {
    words(text).filter_map(|word| word.parse().ok().and_then(address_of).or_else(|| word.parse().ok()))
}

fn address_of(key: B256) -> Option<Address> {
    TableAccount::of_private_key(&key).map(|account| account.address)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VARIABLE: &str = "VALIDATOR_PRIVATE_KEYS";

    fn with_keys(text: &str) -> String {
        text.replace("<1>", &B256::with_last_byte(1).to_string()).replace("<2>", &B256::with_last_byte(2).to_string())
    }

    fn attesters() -> BTreeSet<Address> {
        [1, 2].map(|byte| address_of(B256::with_last_byte(byte)).unwrap()).into()
    }

    fn lines(text: &str) -> Option<Vec<usize>> {
        let all = Assignment::all_in(&with_keys(text));
        let chosen = assignments_of(VARIABLE, &attesters(), &Vec::from_iter(&all))?;
        Some(chosen.iter().flat_map(|one| one.lines.clone()).collect())
    }

    #[test]
    fn every_line_that_gives_the_variable_its_keys_is_found_and_no_other() {
        assert_eq!(lines("A=1\n export VALIDATOR_PRIVATE_KEYS = '<1>,<2>' # two\r\nPROVER_KEY=<1>"), Some(vec![2]));
        assert_eq!(
            lines("VALIDATOR_PRIVATE_KEYS=<1>\n# VALIDATOR_PRIVATE_KEYS=<1>\nVALIDATOR_PRIVATE_KEYS=<1>,<2>"),
            Some(vec![1, 3])
        );
        assert_eq!(lines("VALIDATOR_PRIVATE_KEYS=\"<1>,\n<2>\"\nA=1"), Some(vec![1, 2]), "an open quote");
        assert_eq!(lines("VALIDATOR_PRIVATE_KEYS=<1>,\\\n<2>\nA=1"), Some(vec![1, 2]), "a backslash");
        assert_eq!(lines("ONE=<1>\nA=1\nTWO=<2>"), Some(vec![1, 3]), "the Compose file joins two variables");
        assert_eq!(lines("VALIDATOR_PRIVATE_KEYS=<1>"), None, "the other key comes from elsewhere");
    }

    #[test]
    fn a_key_in_a_compose_file_or_a_unit_is_left_to_the_operator() {
        let fixed = |settings: &str| is_fixed(VARIABLE, &attesters(), &with_keys(settings));
        assert!(fixed("      VALIDATOR_PRIVATE_KEYS: \"<2>\""));
        assert!(fixed("      - VALIDATOR_PRIVATE_KEYS=${KEYS:-<1>}"));
        assert!(fixed("      VALIDATOR_PRIVATE_KEYS: ${VALIDATOR_PRIVATE_KEYS:?is missing}"));
        assert!(!fixed("      VALIDATOR_PRIVATE_KEYS: ${VALIDATOR_PRIVATE_KEYS}"));
        assert!(!fixed("      # VALIDATOR_PRIVATE_KEYS: <1>"));
    }
}
