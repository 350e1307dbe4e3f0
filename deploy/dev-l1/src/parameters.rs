//! Builds the environment variables for the deploy script, and the cache key that is derived from them.

use std::collections::BTreeMap;

use alloy::primitives::{hex, keccak256};
use ollin_protocol::tx::{PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};
use serde_json::{Value, json};

use crate::account::DevAccount;
use crate::error::DevL1Error;
use crate::profile::{FundedAccounts, RollupProfile};
use crate::validator_key::ValidatorKey;

/// The time between L1 blocks in seconds, in every profile except `real`.
pub(crate) const ETHEREUM_SLOT_DURATION_S: u64 = 1;
/// The version of this crate's deployment steps, which is part of the cache key of a deployed state. Increase it when the steps
/// change but the deploy script's environment variables do not, so that old cache entries are not reused.
const DEPLOY_PROCEDURE_VERSION: u32 = 1;

/// The deploy script's environment variables that are the same in all profiles. Their values are Aztec's defaults for a local
/// network.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/generated/l1-contracts-defaults.ts`, `src/config.ts`.
const FIXED_VARIABLES: [(&str, &str); 28] = [
    ("NETWORK", "local"),
    ("REAL_VERIFIER", "false"),
    ("FEE_JUICE_PORTAL_INITIAL_BALANCE", "0"),
    ("AZTEC_LAG_IN_EPOCHS_FOR_VALIDATOR_SET", "1"),
    ("AZTEC_LAG_IN_EPOCHS_FOR_RANDAO", "1"),
    ("AZTEC_INBOX_LAG", "1"),
    ("AZTEC_ACTIVATION_THRESHOLD", "100000000000000000000"),
    ("AZTEC_EJECTION_THRESHOLD", "50000000000000000000"),
    ("AZTEC_LOCAL_EJECTION_THRESHOLD", "98000000000000000000"),
    ("AZTEC_EXIT_DELAY_SECONDS", "172800"),
    ("AZTEC_MANA_TARGET", "100000000"),
    ("AZTEC_PROVING_COST_PER_MANA", "100"),
    ("AZTEC_INITIAL_ETH_PER_FEE_ASSET", "10000000"),
    ("AZTEC_SLASHER_FLAVOR", "tally"),
    ("AZTEC_SLASHING_ROUND_SIZE_IN_EPOCHS", "4"),
    ("AZTEC_SLASHING_LIFETIME_IN_ROUNDS", "5"),
    ("AZTEC_SLASHING_EXECUTION_DELAY_IN_ROUNDS", "0"),
    ("AZTEC_SLASHING_OFFSET_IN_ROUNDS", "2"),
    ("AZTEC_SLASHING_VETOER", "0x0000000000000000000000000000000000000000"),
    ("AZTEC_SLASHING_DISABLE_DURATION", "432000"),
    ("AZTEC_SLASH_AMOUNT_SMALL", "10000000000000000000"),
    ("AZTEC_SLASH_AMOUNT_MEDIUM", "20000000000000000000"),
    ("AZTEC_SLASH_AMOUNT_LARGE", "50000000000000000000"),
    ("AZTEC_GOVERNANCE_PROPOSER_ROUND_SIZE", "300"),
    ("AZTEC_GOVERNANCE_VOTING_DURATION", "3600"),
    ("FOUNDRY_PROFILE", "default"),
    ("FOUNDRY_DISABLE_NIGHTLY_WARNING", "1"),
    ("NO_COLOR", "1"),
];

/// The variables that differ in the profile `real`. The validator set lags as on the testnet, and all 64 validators leave the
/// entry queue at once.
const REAL_VARIABLES: [(&str, &str); 3] = [
    ("AZTEC_LAG_IN_EPOCHS_FOR_VALIDATOR_SET", "2"),
    ("AZTEC_ENTRY_QUEUE_FLUSH_SIZE_MIN", "64"),
    ("AZTEC_ENTRY_QUEUE_MAX_FLUSH_SIZE", "64"),
];

/// The environment variables that configure Aztec's deploy script for one rollup profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeployParameters {
    pub(crate) variables: BTreeMap<&'static str, String>,
}

impl DeployParameters {
    pub(crate) fn of(profile: RollupProfile, funded: FundedAccounts) -> Result<Self, DevL1Error> {
        let validators: Vec<Value> = profile.validators()?.iter().map(registration).collect();
        let mut variables: BTreeMap<_, _> = FIXED_VARIABLES.into_iter().map(|(name, value)| (name, value.to_owned())).collect();
        if profile == RollupProfile::Real {
            variables.extend(REAL_VARIABLES.map(|(name, value)| (name, value.to_owned())));
        }
        variables.insert("VK_TREE_ROOT", VK_TREE_ROOT.to_string());
        variables.insert("PROTOCOL_CONTRACTS_HASH", PROTOCOL_CONTRACTS_HASH.to_string());
        variables.insert("GENESIS_ARCHIVE_ROOT", funded.genesis().archive().root.to_string());
        variables.insert("INITIAL_VALIDATORS", Value::Array(validators).to_string());
        variables.insert("AZTEC_SLOT_DURATION", profile.slot_duration_s().to_string());
        variables.insert("AZTEC_EPOCH_DURATION", profile.epoch_duration_slots().to_string());
        variables.insert("AZTEC_TARGET_COMMITTEE_SIZE", profile.committee_size().to_string());
        variables.insert("AZTEC_PROOF_SUBMISSION_EPOCHS", profile.proof_submission_epochs().to_string());
        if profile == RollupProfile::Votes {
            variables.insert("AZTEC_SLASHING_ROUND_SIZE_IN_EPOCHS", "2".to_owned());
            variables.insert("AZTEC_SLASHING_OFFSET_IN_ROUNDS", "1".to_owned());
        }
        Ok(Self { variables })
    }

    /// Returns the cache key of a deployment: 16 hex digits of a hash over these parameters and the package `versions`.
    pub(crate) fn fingerprint(&self, versions: &str) -> String {
        let text = format!("{DEPLOY_PROCEDURE_VERSION}\n{versions}\n{:?}", self.variables);
        hex::encode(&keccak256(text)[..8])
    }
}

/// Builds a validator's JSON entry for the deploy script's `INITIAL_VALIDATORS` variable. Numbers are written as decimal strings.
fn registration(validator: &DevAccount) -> Value {
    let key = ValidatorKey::of(&validator.private_key);
    json!({
        "attester": validator.address,
        "withdrawer": validator.address,
        "privateKey": key.scalar.to_string(),
        "publicKeyInG2": {
            "x0": key.x0.to_string(), "x1": key.x1.to_string(), "y0": key.y0.to_string(), "y1": key.y1.to_string(),
        },
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const PROFILES: [RollupProfile; 4] =
        [RollupProfile::Demo, RollupProfile::Failover, RollupProfile::Committee, RollupProfile::Prune];

    #[test]
    fn each_rollup_profile_and_version_has_a_distinct_deployment_cache_key() {
        let names: BTreeSet<_> = PROFILES
            .iter()
            .flat_map(|profile| {
                ["l1-a", "l1-b"]
                    .map(|versions| DeployParameters::of(*profile, FundedAccounts::Nobody).unwrap().fingerprint(versions))
            })
            .collect();
        assert_eq!(names.len(), 8);
    }

    #[test]
    fn the_committee_profile_registers_four_validators_with_decimal_keys() {
        let parameters = DeployParameters::of(RollupProfile::Committee, FundedAccounts::Nobody).unwrap();
        let validators: Value = serde_json::from_str(&parameters.variables["INITIAL_VALIDATORS"]).unwrap();
        let validators = validators.as_array().unwrap();
        assert_eq!(validators.len(), 4);
        assert!(validators.iter().all(|validator| validator["privateKey"].as_str().unwrap().bytes().all(|b| b.is_ascii_digit())));
        assert_eq!(parameters.variables["AZTEC_TARGET_COMMITTEE_SIZE"], "4");
    }

    #[test]
    fn only_the_prune_profile_has_a_one_epoch_proof_submission_window() {
        for profile in PROFILES {
            let epochs =
                DeployParameters::of(profile, FundedAccounts::Nobody).unwrap().variables["AZTEC_PROOF_SUBMISSION_EPOCHS"].clone();
            assert_eq!(epochs == "1", profile == RollupProfile::Prune, "{profile:?}");
        }
    }
}
