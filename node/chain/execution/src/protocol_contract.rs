//! The protocol contracts, which exist on every chain from genesis. No block publishes them, so their public bytecode is built
//! into the node.
//!
//! Source: the classes of npm @aztec/protocol-contracts 4.1.2, by Aztec Labs. A class id commits to its bytecode, which the test
//! in this file verifies.

use alloy_primitives::{B256, b256};
use ollin_avm::Instance;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{ContractClass, ContractInstance, Point, PublicKeys};

pub(crate) const AUTH_REGISTRY: Fr = Fr::from_u64(1);
pub(crate) const INSTANCE_REGISTRY: Fr = Fr::from_u64(2);
pub(crate) const FEE_JUICE: Fr = Fr::from_u64(5);

/// The selector of the fee juice contract's `_increase_public_balance`, which credits fee juice that was claimed from L1.
pub(crate) const INCREASE_PUBLIC_BALANCE: u32 = 0xe7f0_45ff;

/// The highest address that is reserved for protocol contracts (`MAX_PROTOCOL_CONTRACTS`).
const LAST_RESERVED: Fr = Fr::from_u64(11);

/// The default public keys, for a contract that has no keys of its own. Source: npm @aztec/constants 4.1.2, `DEFAULT_NPK_M_X` and
/// the following.
const DEFAULT_KEYS: [[B256; 2]; 4] = [
    [
        b256!("01498945581e0eb9f8427ad6021184c700ef091d570892c437d12c7d90364bbd"),
        b256!("170ae506787c5c43d6ca9255d571c10fa9ffa9d141666e290c347c5c9ab7e344"),
    ],
    [
        b256!("00c044b05b6ca83b9c2dbae79cc1135155956a64e136819136e9947fe5e5866c"),
        b256!("1c1f0ca244c7cd46b682552bff8ae77dea40b966a71de076ec3b7678f2bdb151"),
    ],
    [
        b256!("1b00316144359e9a3ec8e49c1cdb7eeb0cedd190dfd9dc90eea5115aa779e287"),
        b256!("080ffc74d7a8b0bccb88ac11f45874172f3847eb8b92654aaa58a3d2b8dc7833"),
    ],
    [
        b256!("019c111f36ad3fc1d9b7a7a14344314d2864b94f030594cd67f753ef774a1efb"),
        b256!("2039907fe37f08d10739255141bb066c506a12f7d1e8dfec21abc58494705b6f"),
    ],
];

/// The classes of the protocol contracts, ordered by contract address starting at 1.
static CLASSES: [BuiltInClass; 6] = [
    BuiltInClass {
        id: b256!("17ad10e1b5dba2877b9a973449c03d5227f2c719c0eb1989427c10c1d83867a5"),
        artifact_hash: b256!("029f3b5582e9e2f9cddb4f887fa67c06d8dbe9aef604aa7de91a6f5328bf477c"),
        private_functions_root: b256!("0826df9bf86cf460935b2bd024edcb5a58532fcf0392abbdb33f5f2150753756"),
        bytecode: include_bytes!("../protocol-contracts/AuthRegistry.avm"),
    },
    BuiltInClass {
        id: b256!("187c710b0d69b2da7a6f0663c15093a5d595c04e77762c249aa9b654bc12158c"),
        artifact_hash: b256!("18601566bacdca7a5a40528f221b04ee7b74f382e6cd34fbdf69d31c50d5ee88"),
        private_functions_root: b256!("136a6705c7ad1d47f65cb881a56909d4c78d3fa8944f5b103734cd91e654ed63"),
        bytecode: include_bytes!("../protocol-contracts/ContractInstanceRegistry.avm"),
    },
    BuiltInClass {
        id: b256!("013466b8a65dea98ad80c119cf236a0acf53acfede687769410cfd57876b8242"),
        artifact_hash: b256!("232d868db8a4d1e0f013efa4bfe5c39d96e11f16a62e3e73abbbafc3028fc410"),
        private_functions_root: b256!("2ac3bf890a7d534a768079aa86889caa1a86373c8e6fc2db48215b11bbb79106"),
        bytecode: include_bytes!("../protocol-contracts/ContractClassRegistry.avm"),
    },
    BuiltInClass {
        id: b256!("1acd7ab8bf186c16eafc9c4fe9049f35df27e172bb2d8319a2a22ddd0006966d"),
        artifact_hash: b256!("0d30526b6b786cf887d7e44ba59d2e9561d5791b0e3c78c681d0499ae45b225a"),
        private_functions_root: b256!("266505ecb7c02ce6e227227c0b6bdb44713c8ecd43164ee7bb00b8fb340e8b03"),
        bytecode: include_bytes!("../protocol-contracts/MultiCallEntrypoint.avm"),
    },
    BuiltInClass {
        id: b256!("16b2d5ef5044c11126a16ccdb3778082eb423375977da9458d493fdf84505e81"),
        artifact_hash: b256!("2eb476f12cce5207be118047fb7f603378b78aa619d6539a4d9eec4700ea2507"),
        private_functions_root: b256!("0abef3cfc6ae314886c841b42dc33d3eed255ad3dee7773daabf05b229573759"),
        bytecode: include_bytes!("../protocol-contracts/FeeJuice.avm"),
    },
    BuiltInClass {
        id: b256!("03f2ebaef8d692422185e35d8fe35d0bb7289702cf023b525c022d77fc6b5ed5"),
        artifact_hash: b256!("228ea8af66ff150f40a4b01b64115d12777b2f7fd3a4bfc0d97d38a91f139ef6"),
        private_functions_root: b256!("067243231eddf4222f3911defbba7705aff06ed45960b27f6f91319196ef97e1"),
        bytecode: include_bytes!("../protocol-contracts/PublicChecks.avm"),
    },
];

struct BuiltInClass {
    id: B256,
    artifact_hash: B256,
    private_functions_root: B256,
    bytecode: &'static [u8],
}

/// Returns the protocol contract instance at `address`, if there is one.
pub fn protocol_instance(address: Fr) -> Option<ContractInstance> {
    let Instance { deployer, class_id: original_class_id, initialization_hash } = instance(address)?;
    let [nullifier, incoming_viewing, outgoing_viewing, tagging] = DEFAULT_KEYS.map(|[x, y]| Point { x: field(x), y: field(y) });
    let public_keys = PublicKeys { nullifier, incoming_viewing, outgoing_viewing, tagging };
    Some(ContractInstance { address, salt: Fr::from_u64(1), original_class_id, initialization_hash, public_keys, deployer })
}

/// Returns the protocol contract class with this id, if there is one.
pub fn protocol_class(id: Fr) -> Option<ContractClass> {
    class(id).map(|class| ContractClass {
        id,
        artifact_hash: field(class.artifact_hash),
        private_functions_root: field(class.private_functions_root),
        packed_bytecode: class.bytecode.to_vec(),
    })
}

pub(crate) fn is_reserved(address: Fr) -> bool {
    !address.is_zero() && address <= LAST_RESERVED
}

pub(crate) fn instance(address: Fr) -> Option<Instance> {
    let (_, class) = (1..).map(Fr::from_u64).zip(&CLASSES).find(|(own, _)| *own == address)?;
    Some(Instance { deployer: address, class_id: field(class.id), initialization_hash: Fr::ZERO })
}

pub(crate) fn bytecode(class_id: Fr) -> Option<&'static [u8]> {
    class(class_id).map(|class| class.bytecode)
}

fn class(id: Fr) -> Option<&'static BuiltInClass> {
    CLASSES.iter().find(|class| class.id == id.to_word())
}

fn field(constant: B256) -> Fr {
    constant.try_into().expect("the constants of this file are field elements")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_protocol_contract_class_hashes_to_its_class_id() {
        for address in 1..=6 {
            let id = protocol_instance(Fr::from_u64(address)).unwrap().original_class_id;
            assert_eq!(protocol_class(id).unwrap().compute_id(), Ok(id));
        }
    }
}
