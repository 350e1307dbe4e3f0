//! Formatting of token amounts and timestamps for command output.

use alloy::primitives::U256;
use ollin_l1::staking::StakingTerms;
use ollin_protocol::amount::format_amount;
use time::OffsetDateTime;

/// Formats an amount of the staking token with its symbol, without rounding.
pub fn stake(amount: U256, terms: &StakingTerms) -> String {
    format!("{} {}", format_amount(amount, terms.decimals), terms.symbol)
}

/// Formats an amount of wei as ether, rounded down to whole gwei.
pub fn ether(wei: U256) -> String {
    format!("{} ETH", format_amount(wei / U256::from(1_000_000_000), 9))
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
