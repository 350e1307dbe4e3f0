//! Recognizes the call of Multicall3 with which a node of version 5 or 6 tops up its publishers.
//!
//! Source: `Multicall3.forwardValue` in @aztec/ethereum, `src/contracts/multicall.ts`.

use alloy::sol_types::SolCall;
use alloy_primitives::{Address, Bytes, U256};

const WORD: usize = 32;
/// The size of the selector, the array's offset and the array's length.
const HEAD_BYTES: usize = 4 + 2 * WORD;
/// The size of one transfer: its target, its flag, its value, and the offset and length of its empty calldata.
const TRANSFER_BYTES: usize = 5 * WORD;

pub(super) mod abi {
    #![allow(unreachable_pub, reason = "generated")]
    alloy::sol! {
        struct Call3Value { address target; bool allowFailure; uint256 value; bytes callData; }
        function aggregate3Value(Call3Value[] calls);
    }
}

/// Returns the recipients of `calldata` if it does nothing but pay out exactly `value_wei`.
///
/// Only the recipients and amounts are read. The call is then encoded anew from them and must give the same bytes, so the contract
/// cannot read it differently. No transfer may be allowed to fail, because anyone can take what stays in Multicall3.
pub(super) fn recipients(calldata: &[u8], value_wei: u128) -> Option<Vec<Address>> {
    // The array starts with one word of offset for each transfer.
    let count = calldata.len().checked_sub(HEAD_BYTES)? / (WORD + TRANSFER_BYTES);
    let transfers = calldata[HEAD_BYTES + count * WORD..].as_chunks::<TRANSFER_BYTES>().0.iter().map(|words| abi::Call3Value {
        target: Address::from_slice(&words[WORD - Address::len_bytes()..WORD]),
        allowFailure: false,
        value: U256::from_be_slice(&words[2 * WORD..3 * WORD]),
        callData: Bytes::new(),
    });
    let rebuilt = abi::aggregate3ValueCall { calls: transfers.collect() };
    let total = rebuilt.calls.iter().try_fold(U256::ZERO, |total, call| total.checked_add(call.value))?;
    let is_exact = count > 0 && total == U256::from(value_wei) && rebuilt.abi_encode() == calldata;
    is_exact.then(|| rebuilt.calls.iter().map(|call| call.target).collect())
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn fuzzed_funding_calldata_is_accepted_only_if_an_abi_decoder_finds_the_same_plain_transfers() {
        let transfer = |byte: u8| abi::Call3Value {
            target: Address::repeat_byte(byte),
            allowFailure: false,
            value: U256::from(byte),
            callData: Bytes::new(),
        };
        let seeds =
            [vec![transfer(7)], vec![transfer(3), transfer(4)]].map(|calls| abi::aggregate3ValueCall { calls }.abi_encode());
        assert!(seeds.iter().all(|seed| recipients(seed, 7).is_some()));
        Fuzz::new("funding-call").seeds(seeds).run(|bytes| {
            let Some(found) = recipients(bytes, 7) else { return };
            let calls = abi::aggregate3ValueCall::abi_decode(bytes).unwrap().calls;
            assert!(calls.iter().map(|call| call.target).eq(found));
            assert!(calls.iter().all(|call| !call.allowFailure && call.callData.is_empty()));
            assert_eq!(calls.iter().map(|call| call.value.to::<u128>()).sum::<u128>(), 7);
        });
    }
}
