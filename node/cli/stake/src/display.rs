//! Formatting of token amounts and timestamps for command output.

use alloy::primitives::U256;
use ollin_l1::staking::StakingTerms;
use time::OffsetDateTime;

/// Formats an amount of the staking token with its symbol, without rounding.
pub fn stake(amount: U256, terms: &StakingTerms) -> String {
    format!("{} {}", with_decimal_point(amount, terms.decimals.into()), terms.symbol)
}

/// Formats an amount of wei as ether, rounded down to whole gwei.
pub fn ether(wei: U256) -> String {
    format!("{} ETH", with_decimal_point(wei / U256::from(1_000_000_000), 9))
}

/// Formats a Unix timestamp as an RFC 3339 date and time in UTC.
pub fn date(timestamp: u64) -> String {
    match i64::try_from(timestamp).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok()) {
        Some(at) => format!("{}T{:02}:{:02}:{:02}Z", at.date(), at.hour(), at.minute(), at.second()),
        None => format!("Unix time {timestamp}"),
    }
}

/// Serializes an amount as a decimal string, because JSON parsers round numbers of this size.
pub(crate) fn decimal<S: serde::Serializer>(amount: &U256, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(amount)
}

fn with_decimal_point(amount: U256, places: usize) -> String {
    let digits = format!("{:0>width$}", amount.to_string(), width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    format!("{whole}.{}", fraction.trim_end_matches('0')).trim_end_matches('.').to_owned()
}
