//! Checks that a rollup runs the protocol version that Ollin implements.

use ollin_protocol::genesis::Genesis;
use ollin_protocol::tx::{PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};

use crate::discovery::RollupConstants;

/// One property in which the rollup differs from what this release expects.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{what} is {found}, expected {expected}: {remedy}")]
pub struct Mismatch {
    pub what: &'static str,
    /// The value of the property on L1.
    pub found: String,
    pub expected: String,
    /// Advice for the operator on how to fix the mismatch.
    pub remedy: &'static str,
}

/// An error for a rollup that this release does not support. It lists every mismatch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the rollup is not one that this version can serve: {}", join(.mismatches))]
pub struct Incompatible {
    /// The properties that differ. The list is never empty.
    pub mismatches: Vec<Mismatch>,
}

fn join(mismatches: &[Mismatch]) -> String {
    mismatches.iter().map(Mismatch::to_string).collect::<Vec<_>>().join("; ")
}

/// Checks that a rollup's constants are those of Aztec 4.1.2, and that the chain id is `expected_chain_id`, if that is given.
///
/// # Errors
/// [`Incompatible`] with every property that differs.
pub fn check_compatibility(
    constants: &RollupConstants,
    genesis: &Genesis,
    expected_chain_id: Option<u64>,
) -> Result<(), Incompatible> {
    let mut mismatches = Vec::new();
    let mut compare = |what, found: String, expected: String, remedy| {
        if found != expected {
            mismatches.push(Mismatch { what, found, expected, remedy });
        }
    };
    if let Some(expected) = expected_chain_id {
        let remedy = "set L1_CHAIN_ID and ETHEREUM_HOSTS to the same network";
        compare("the L1 chain id", constants.chain_id.to_string(), expected.to_string(), remedy);
    }
    let genesis = genesis.archive().root.to_string();
    let remedy = "set TEST_ACCOUNTS, SPONSORED_FPC and PREFUND_ADDRESSES as they were when the rollup was deployed";
    compare("the genesis archive root", constants.genesis_archive_root.to_string(), genesis, remedy);
    let remedy = "the rollup is for another release of the protocol; set ROLLUP_VERSION to a 4.1.2 rollup, or upgrade";
    compare("the vk tree root", constants.vk_tree_root.to_string(), VK_TREE_ROOT.to_string(), remedy);
    let found = constants.protocol_contracts_hash.to_string();
    compare("the protocol contracts hash", found, PROTOCOL_CONTRACTS_HASH.to_string(), remedy);
    if mismatches.is_empty() { Ok(()) } else { Err(Incompatible { mismatches }) }
}

#[cfg(test)]
mod tests {
    use ollin_protocol::field::Fr;
    use ollin_protocol::units::L1BlockNumber;

    use super::*;

    fn constants() -> RollupConstants {
        RollupConstants {
            chain_id: 31337,
            rollup_version: 1,
            genesis_time: 1,
            slot_duration: 6,
            epoch_duration: 4,
            proof_submission_epochs: 1,
            target_committee_size: 1,
            l1_start_block: L1BlockNumber::new(1),
            mana_limit: 200_000_000,
            genesis_archive_root: "0x15684c8c3d2106918d3860f777e50555b7166adff47df13cc652e2e5a50bf5c7".parse::<Fr>().unwrap(),
            vk_tree_root: VK_TREE_ROOT.try_into().unwrap(),
            protocol_contracts_hash: PROTOCOL_CONTRACTS_HASH.try_into().unwrap(),
        }
    }

    #[test]
    fn an_aztec_4_1_2_rollup_passes_the_compatibility_check() {
        assert_eq!(check_compatibility(&constants(), &Genesis::default(), None), Ok(()));
        assert_eq!(check_compatibility(&constants(), &Genesis::default(), Some(31337)), Ok(()));
    }

    #[test]
    fn each_rollup_mismatch_reports_the_found_value_the_expected_value_and_a_remedy() {
        let foreign = RollupConstants {
            genesis_archive_root: Fr::from_u64(1),
            vk_tree_root: Fr::from_u64(2),
            protocol_contracts_hash: Fr::from_u64(3),
            ..constants()
        };
        let refusal = check_compatibility(&foreign, &Genesis::default(), Some(1)).unwrap_err();
        let what: Vec<&str> = refusal.mismatches.iter().map(|mismatch| mismatch.what).collect();
        assert_eq!(what, ["the L1 chain id", "the genesis archive root", "the vk tree root", "the protocol contracts hash"]);
        assert_eq!((refusal.mismatches[0].found.as_str(), refusal.mismatches[0].expected.as_str()), ("31337", "1"));
        assert!(refusal.mismatches.iter().all(|mismatch| !mismatch.remedy.is_empty()));
    }
}
