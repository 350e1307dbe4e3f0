//! The keys of the simulated attesters. A replica accepts an `UPDATE` only with a valid signature, so the nodes really sign.

use alloy_primitives::{Address, B256, address};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use secp256k1::ecdsa::RecoverableSignature;
use secp256k1::{Message, SecretKey};

use crate::simulation::payload::ATTESTER;

/// The attester that the cluster is created with besides the proposer. It is the only key that an operator releases.
pub(in crate::simulation) const LEAVING_KEY: Address = address!("0x2b5ad5c4795c026514f8317c7a215e218dccd6cf");
/// The keys that an operator may add.
pub(in crate::simulation) const NEW_KEYS: [Address; 2] =
    [address!("0x6813eb9362372eef6200f3b1dbc3f819671cba69"), address!("0x1eff47bc3a10a45d4b230b5d10e37751fe6aa718")];
/// The attesters whose private keys are 1, 2, 3 and 4.
const ATTESTERS: [Address; 4] = [ATTESTER, LEAVING_KEY, NEW_KEYS[0], NEW_KEYS[1]];

/// Signs `root`, or returns `None` if `attester` is not one of the simulation's.
pub(super) fn sign(attester: Address, root: SigningRoot) -> Option<Signature> {
    let (number, _) = (1..).zip(ATTESTERS).find(|(_, known)| *known == attester)?;
    let key = SecretKey::from_secret_bytes(B256::with_last_byte(number).0).ok()?;
    let (parity, bytes) =
        RecoverableSignature::sign_ecdsa_recoverable(Message::from_digest(root.get().0), &key).serialize_compact();
    let v = 27 + parity.to_u8();
    Signature::new(B256::from_slice(&bytes[..32]), B256::from_slice(&bytes[32..]), v).ok()
}

#[cfg(test)]
mod tests {
    use ollin_protocol::signature::recover;

    use super::*;

    #[test]
    fn each_simulated_attester_signs_with_its_own_key() {
        let root = SigningRoot::new(B256::repeat_byte(7));
        assert_eq!(ATTESTERS.map(|attester| recover(&root, &sign(attester, root).unwrap()).unwrap()), ATTESTERS);
    }
}
