//! Parses a contract instance from the log that publishes it, and derives the instance's address.

use super::{PRIVATE_LOG_FIELDS, Point};
use crate::field::Fr;
use crate::hash::poseidon2_hash_with_separator;

/// The hash domain separator for the preaddress, the hash from which a contract's address is derived. Source: npm
/// @aztec/constants 4.1.2, `CONTRACT_ADDRESS_V1`.
const CONTRACT_ADDRESS: u32 = 1_788_365_517;

/// The hash domain separator for two intermediate hashes of address derivation, the salted initialization hash and the partial
/// address (`PARTIAL_ADDRESS`).
const PARTIAL_ADDRESS: u32 = 2_103_633_018;

/// The hash domain separator for an account's public keys (`PUBLIC_KEYS_HASH`).
const PUBLIC_KEYS_HASH: u32 = 777_457_226;

/// The first field of a log that publishes a contract instance. It is the instance registry's event tag, hashed with the
/// registry's address (`CONTRACT_INSTANCE_PUBLISHED_EVENT_TAG`).
/// Source: npm @aztec/protocol-contracts 4.1.2, `src/protocol_contract_data.ts`.
const INSTANCE_PUBLISHED_TAG: &str = "0x1a7e1badb79abdd38c684b3c8306ffe7ecb33c69e3380d9855730aaaa83a21a8";

/// The version number of the contract instance format. No other version exists.
const VERSION: Fr = Fr::from_u64(1);

/// A deployed contract, with its address and the values from which the address is derived.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/contract/interfaces/contract_instance.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContractInstance {
    /// The contract's address, as stated in the log that publishes it. Parsing does not verify it, but [`Self::derive_address`]
    /// can recompute it for comparison.
    pub address: Fr,
    /// The salt that the deployer chose for deriving the address.
    pub salt: Fr,
    /// The id of the class with which the contract was created. An upgrade changes the contract's current class, but never its
    /// address.
    pub original_class_id: Fr,
    /// Hash of the constructor's selector and arguments; zero without a constructor.
    pub initialization_hash: Fr,
    /// The public keys from which the contract's address is derived. A contract that is not an account may have default keys.
    pub public_keys: PublicKeys,
    /// The only address that may initialize the contract, or zero if anyone may.
    pub deployer: Fr,
}

/// The master keys of an account.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/keys/public_keys.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublicKeys {
    /// The public half of the key from which the account derives the nullifiers of its notes.
    pub nullifier: Point,
    /// The public key for encrypting the data that the account receives. The account's address is derived from it.
    pub incoming_viewing: Point,
    /// The public key for encrypting the account's own copy of the data that it sends.
    pub outgoing_viewing: Point,
    /// The public half of the key from which the account derives log tags, by which wallets find their logs.
    pub tagging: Point,
}

/// An error from parsing a log that is marked as publishing a contract instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContractInstanceError {
    /// The log states an unknown contract instance version.
    #[error("contract instance version {0}, expected 1")]
    Version(Fr),
}

impl ContractInstance {
    /// Parses the contract instance that a private log publishes, or returns `None` if the log is not an instance publication.
    /// Missing trailing fields are read as zero.
    ///
    /// # Errors
    /// [`ContractInstanceError`] if the log is a publication with an unknown version.
    ///
    /// Source: npm @aztec/protocol-contracts 4.1.2, `src/instance-registry/contract_instance_published_event.ts`.
    pub fn from_log(fields: &[Fr]) -> Result<Option<Self>, ContractInstanceError> {
        if fields.first() != Some(&INSTANCE_PUBLISHED_TAG.parse().expect("the tag is a field element")) {
            return Ok(None);
        }
        let mut log = [Fr::ZERO; PRIVATE_LOG_FIELDS];
        log.iter_mut().zip(fields).for_each(|(place, field)| *place = *field);
        let [_, address, version, salt, original_class_id, initialization_hash, keys @ .., deployer, _] = log;
        if version != VERSION {
            return Err(ContractInstanceError::Version(version));
        }
        let public_keys = PublicKeys::from_coordinates(keys);
        Ok(Some(Self { address, salt, original_class_id, initialization_hash, public_keys, deployer }))
    }

    /// Derives the contract's address from the other fields. Returns `None` if the incoming viewing key is not on the Grumpkin
    /// curve.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/contract/contract_address.ts`, `src/keys/derivation.ts`.
    pub fn derive_address(&self) -> Option<Fr> {
        let salted = poseidon2_hash_with_separator(&[self.salt, self.initialization_hash, self.deployer], PARTIAL_ADDRESS);
        let partial = poseidon2_hash_with_separator(&[self.original_class_id, salted], PARTIAL_ADDRESS);
        let preaddress = poseidon2_hash_with_separator(&[self.public_keys.hash(), partial], CONTRACT_ADDRESS);
        self.public_keys.incoming_viewing.offset_by(preaddress)
    }
}

impl PublicKeys {
    /// Hashes the four keys, or returns zero if all of them are zero. Each key is hashed as its coordinates plus an infinity
    /// flag, which is always zero.
    pub fn hash(&self) -> Fr {
        if *self == Self::default() {
            return Fr::ZERO;
        }
        let keys = [self.nullifier, self.incoming_viewing, self.outgoing_viewing, self.tagging];
        poseidon2_hash_with_separator(keys.map(|key| [key.x, key.y, Fr::ZERO]).as_flattened(), PUBLIC_KEYS_HASH)
    }

    const fn from_coordinates([nx, ny, ix, iy, ox, oy, tx, ty]: [Fr; 8]) -> Self {
        Self {
            nullifier: Point { x: nx, y: ny },
            incoming_viewing: Point { x: ix, y: iy },
            outgoing_viewing: Point { x: ox, y: oy },
            tagging: Point { x: tx, y: ty },
        }
    }
}
