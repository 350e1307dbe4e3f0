//! Formats amounts of ether and of tokens for people.

use alloy_primitives::U256;
use alloy_primitives::utils::format_units;

/// Formats an `amount` of a token's smallest unit as a decimal number, without rounding and without trailing zeros.
pub fn format_amount(amount: U256, decimals: u8) -> String {
    match format_units(amount, decimals) {
        Ok(number) => number.trim_end_matches('0').trim_end_matches('.').to_owned(),
        // A token's contract may state more decimals than a 256-bit number has digits.
        Err(_) => format!("{amount}e-{decimals}"),
    }
}

pub fn as_ether(wei: u128) -> String {
    format_amount(U256::from(wei), 18)
}

pub fn as_gwei(wei: u128) -> String {
    format_amount(U256::from(wei), 9)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_keeps_every_digit_that_matters_and_no_other() {
        assert_eq!([0, 1, 1_500_000_000, 100_000_000_000].map(as_gwei), ["0", "0.000000001", "1.5", "100"]);
        assert_eq!(as_ether(u128::MAX), "340282366920938463463.374607431768211455");
        assert_eq!([0, 1, 255].map(|decimals| format_amount(U256::from(100), decimals)), ["100", "10", "100e-255"]);
    }
}
