//! The settings for governance signals and slashing votes.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_consensus::{MAX_LISTED_VALIDATORS, VotePolicy};
use ollin_votes::VotesConfig;

use crate::fault::ExpectedValue;
use crate::parse;
use crate::reader::SettingsReader;

/// The number of rounds that the slashing contract remembers.
const MAX_ROUNDS: u64 = 128;

/// Reads the settings. An invalid value is recorded as a fault in `reader`, and the result must then not be used.
pub(crate) fn read(reader: &mut SettingsReader<'_>) -> VotesConfig {
    let policy = VotePolicy {
        // The zero address is the official default, which compose files pass on. It is no choice of the operator.
        governance_payload: reader.optional("votes.governance_payload", parse::address).filter(|payload| !payload.is_zero()),
        slash_always: reader.optional("votes.slash_always", validators),
        slash_never: reader.optional("votes.slash_never", validators),
    };
    VotesConfig {
        policy,
        penalty: reader.required("votes.penalty", token_amount).unwrap_or_default(),
        grace_slots: reader.required("votes.grace_slots", parse::number(0, u64::MAX)).unwrap_or_default(),
        max_slashes: reader.required("votes.max_slashes", parse::count).unwrap_or_default(),
        look_back_rounds: reader.required("votes.look_back_rounds", parse::number(0, MAX_ROUNDS)).unwrap_or_default(),
    }
}

/// Parses a comma-separated list of validators' addresses.
fn validators(text: &str) -> Result<BTreeSet<Address>, ExpectedValue> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    let validators = items.map(parse::address).collect::<Result<BTreeSet<_>, _>>()?;
    if validators.len() > MAX_LISTED_VALIDATORS {
        return Err(ExpectedValue::rule(format!("at most {MAX_LISTED_VALIDATORS} addresses")));
    }
    Ok(validators)
}

/// Parses an amount in the smallest unit of a token. As in the official node, it may have an exponent, as in `2.5e21`.
fn token_amount(text: &str) -> Result<u128, ExpectedValue> {
    let parse = || {
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let zeros = exponent.parse::<u32>().ok()?.checked_sub(u32::try_from(fraction.len()).ok()?)?;
        format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(10_u128.checked_pow(zeros)?)
    };
    parse().ok_or_else(|| ExpectedValue::rule("a whole number of the token's smallest unit, such as 2000e18"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_amount_parses_as_a_whole_number_with_an_optional_exponent() {
        let amounts = ["0", "2500", "25e2", "2.5E+3"].map(|text| token_amount(text).ok());
        assert_eq!(amounts, [0, 2500, 2500, 2500].map(Some));
        for text in ["", "e3", "-1", "0.5", "1.25e1", "1e-1", "1e39", "10 ether", "0x10"] {
            assert!(token_amount(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_validator_list_with_a_malformed_entry_is_rejected() {
        let address = Address::repeat_byte(1);
        assert_eq!(validators(&format!("{address}, {address},")).ok(), Some([address].into()));
        assert!(validators(&format!("{address} {address}")).is_err());
    }
}
