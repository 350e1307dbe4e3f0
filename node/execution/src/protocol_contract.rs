//! The contracts that every chain has from its genesis on. No block publishes them, so that a node must bring their public bytecode.
//!
//! Source: the classes of npm @aztec/protocol-contracts 4.1.2, by Aztec Labs. A class id commits to its bytecode: see the test.

use alloy_primitives::{B256, b256};
use ollin_avm::Instance;
use ollin_protocol::field::Fr;

pub(crate) const AUTH_REGISTRY: Fr = Fr::from_u64(1);
pub(crate) const INSTANCE_REGISTRY: Fr = Fr::from_u64(2);
pub(crate) const FEE_JUICE: Fr = Fr::from_u64(5);

/// Selector of the fee juice's `_increase_public_balance`, which ends a claim from L1.
pub(crate) const INCREASE_PUBLIC_BALANCE: u32 = 0xe7f0_45ff;

/// The last address that is kept for the protocol (`MAX_PROTOCOL_CONTRACTS`).
const LAST_RESERVED: Fr = Fr::from_u64(11);

/// Class id and bytecode, from address 1 on.
static CLASSES: [(B256, &[u8]); 6] = [
    (
        b256!("17ad10e1b5dba2877b9a973449c03d5227f2c719c0eb1989427c10c1d83867a5"),
        include_bytes!("../protocol-contracts/AuthRegistry.avm"),
    ),
    (
        b256!("187c710b0d69b2da7a6f0663c15093a5d595c04e77762c249aa9b654bc12158c"),
        include_bytes!("../protocol-contracts/ContractInstanceRegistry.avm"),
    ),
    (
        b256!("013466b8a65dea98ad80c119cf236a0acf53acfede687769410cfd57876b8242"),
        include_bytes!("../protocol-contracts/ContractClassRegistry.avm"),
    ),
    (
        b256!("1acd7ab8bf186c16eafc9c4fe9049f35df27e172bb2d8319a2a22ddd0006966d"),
        include_bytes!("../protocol-contracts/MultiCallEntrypoint.avm"),
    ),
    (
        b256!("16b2d5ef5044c11126a16ccdb3778082eb423375977da9458d493fdf84505e81"),
        include_bytes!("../protocol-contracts/FeeJuice.avm"),
    ),
    (
        b256!("03f2ebaef8d692422185e35d8fe35d0bb7289702cf023b525c022d77fc6b5ed5"),
        include_bytes!("../protocol-contracts/PublicChecks.avm"),
    ),
];

pub(crate) fn is_reserved(address: Fr) -> bool {
    !address.is_zero() && address <= LAST_RESERVED
}

pub(crate) fn instance(address: Fr) -> Option<Instance> {
    let (_, (class_id, _)) = (1..).map(Fr::from_u64).zip(&CLASSES).find(|(own, _)| *own == address)?;
    Some(Instance { deployer: address, class_id: (*class_id).try_into().ok()?, initialization_hash: Fr::ZERO })
}

pub(crate) fn bytecode(class_id: Fr) -> Option<&'static [u8]> {
    CLASSES.iter().find(|(id, _)| *id == class_id.to_word()).map(|(_, bytecode)| *bytecode)
}

#[cfg(test)]
mod tests {
    use ollin_protocol::tx::ContractClass;

    use super::*;

    /// Artifact hash and root of the private functions.
    const PREIMAGES: [[&str; 2]; 6] = [
        [
            "0x029f3b5582e9e2f9cddb4f887fa67c06d8dbe9aef604aa7de91a6f5328bf477c",
            "0x0826df9bf86cf460935b2bd024edcb5a58532fcf0392abbdb33f5f2150753756",
        ],
        [
            "0x18601566bacdca7a5a40528f221b04ee7b74f382e6cd34fbdf69d31c50d5ee88",
            "0x136a6705c7ad1d47f65cb881a56909d4c78d3fa8944f5b103734cd91e654ed63",
        ],
        [
            "0x232d868db8a4d1e0f013efa4bfe5c39d96e11f16a62e3e73abbbafc3028fc410",
            "0x2ac3bf890a7d534a768079aa86889caa1a86373c8e6fc2db48215b11bbb79106",
        ],
        [
            "0x0d30526b6b786cf887d7e44ba59d2e9561d5791b0e3c78c681d0499ae45b225a",
            "0x266505ecb7c02ce6e227227c0b6bdb44713c8ecd43164ee7bb00b8fb340e8b03",
        ],
        [
            "0x2eb476f12cce5207be118047fb7f603378b78aa619d6539a4d9eec4700ea2507",
            "0x0abef3cfc6ae314886c841b42dc33d3eed255ad3dee7773daabf05b229573759",
        ],
        [
            "0x228ea8af66ff150f40a4b01b64115d12777b2f7fd3a4bfc0d97d38a91f139ef6",
            "0x067243231eddf4222f3911defbba7705aff06ed45960b27f6f91319196ef97e1",
        ],
    ];

    #[test]
    fn each_bytecode_hashes_to_the_id_of_its_class() {
        for (address, preimage) in (1..).zip(PREIMAGES) {
            let id = instance(Fr::from_u64(address)).unwrap().class_id;
            let [artifact_hash, private_functions_root] = preimage.map(|field| field.parse().unwrap());
            let class =
                ContractClass { id, artifact_hash, private_functions_root, packed_bytecode: bytecode(id).unwrap().to_vec() };
            assert_eq!(class.compute_id(), Ok(id));
        }
    }
}
