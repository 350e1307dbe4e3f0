//! The staker output, a JSON file with the data that the staking deposit needs for each attester. It contains no secrets.
//!
//! Source: npm @aztec/cli 4.1.2, `src/cmds/validator_keys/staker.ts`.

use std::collections::BTreeSet;
use std::path::Path;

use alloy::primitives::{Address, B256};
use ollin_console::address::AddressArgument;
use ollin_l1::staking::abi::{G1Point, G2Point};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::json;

use crate::bls::{BlsKey, proves_possession};
use crate::error::KeysError;
use crate::input;
use crate::new_files::NewFiles;

const FLAG: &str = "--staker-output";

/// One attester's entry in a staker output, with the public data that its deposit needs.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Registration {
    #[serde(deserialize_with = "checked_address")]
    pub attester: Address,
    pub public_key_g1: G1Point,
    pub public_key_g2: G2Point,
    /// A BLS signature over the attester's own public key, which proves possession of the private key.
    pub proof_of_possession: G1Point,
}

impl Registration {
    /// The default file name of a staker output.
    pub const FILE: &str = "staker_output.json";

    pub(crate) fn of(attester: Address, key: &BlsKey) -> Self {
        Self {
            attester,
            public_key_g1: key.public_g1(),
            public_key_g2: key.public_g2(),
            proof_of_possession: key.proof_of_possession(),
        }
    }

    /// Reads a staker output and verifies its proofs of possession. The rollup verifies a proof only when the deposit leaves the
    /// entry queue, so a wrong proof would lock the stake until then.
    ///
    /// # Errors
    /// [`KeysError::Read`], [`KeysError::Content`].
    pub fn read_all(path: &Path) -> Result<Vec<Self>, KeysError> {
        Self::parse_all(&input::text(FLAG, path)?)
    }

    pub(crate) fn parse_all(text: &str) -> Result<Vec<Self>, KeysError> {
        let fault = |found| KeysError::Content { flag: FLAG, found, expected: "what `ollin keys list --staker-output` writes" };
        // Report only the line number. The parser's message may quote a value, and the operator may have passed a file of private
        // keys by mistake.
        let all: Vec<Self> =
            serde_json::from_str(text).map_err(|error| fault(format!("is malformed in line {}", error.line())))?;
        let (mut attesters, mut keys) = (BTreeSet::new(), BTreeSet::new());
        for Self { attester, public_key_g1, public_key_g2, proof_of_possession } in &all {
            if !attesters.insert(attester) || !keys.insert(public_key_g1.x) {
                return Err(fault(format!("holds {attester} or its BLS key twice")));
            }
            if !proves_possession(public_key_g1, public_key_g2, proof_of_possession) {
                return Err(fault(format!("has a wrong proof of possession for {attester}")));
            }
        }
        if all.is_empty() { Err(fault("names no attester".to_owned())) } else { Ok(all) }
    }

    /// Writes a staker output to `path`. Fails if it is a `*.json` file in the `keystore` directory, where a node would load it
    /// as a keystore.
    pub(crate) fn write_all(all: &[Self], path: &Path, keystore: &Path, files: &mut NewFiles) -> Result<(), KeysError> {
        files.write(path, &all)?;
        let is_json = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
        match (path.canonicalize(), keystore.canonicalize()) {
            (Ok(file), Ok(folder)) if is_json && file.parent() == Some(&folder) => {
                Err(KeysError::BesideKeystore(path.to_owned()))
            }
            _ => Ok(()),
        }
    }
}

impl Serialize for Registration {
    /// Serializes in the official tool's format, which pads key coordinates to 64 hex digits and writes the proof without leading
    /// zeros.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { attester, public_key_g1: g1, public_key_g2: g2, proof_of_possession: proof } = self;
        let [x, y, x0, x1, y0, y1] = [g1.x, g1.y, g2.x0, g2.x1, g2.y0, g2.y1].map(B256::from);
        let mut fields = serializer.serialize_struct("Registration", 4)?;
        fields.serialize_field("attester", &attester.to_string())?;
        fields.serialize_field("publicKeyG1", &json!({"x": x, "y": y}))?;
        fields.serialize_field("publicKeyG2", &json!({"x0": x0, "x1": x1, "y0": y0, "y1": y1}))?;
        fields.serialize_field("proofOfPossession", &json!({"x": proof.x, "y": proof.y}))?;
        fields.end()
    }
}

/// Deserializes an address and validates its EIP-55 checksum. The proof of possession does not cover the address, so only the
/// checksum can detect a typo.
fn checked_address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Address, D::Error> {
    AddressArgument::non_zero(&String::deserialize(deserializer)?).map(AddressArgument::get).map_err(serde::de::Error::custom)
}
