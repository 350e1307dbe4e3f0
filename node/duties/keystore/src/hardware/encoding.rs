//! Converts a module's public keys and signatures to Ethereum's forms.

use alloy_primitives::{Address, B256};
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;

/// The length of an uncompressed point, with the byte that marks it as such.
const POINT_BYTES: usize = 65;

/// Returns the address for the attribute `CKA_EC_POINT`, or `None` for a key on another curve. The standard wraps the point in
/// a DER octet string, which some modules leave out.
pub(super) fn address(ec_point: &[u8]) -> Option<Address> {
    let point = if ec_point.len() == POINT_BYTES { ec_point } else { ec_point.strip_prefix(b"\x04\x41")? };
    let is_valid = point.len() == POINT_BYTES && k256::PublicKey::from_sec1_bytes(point).is_ok();
    is_valid.then(|| Address::from_raw_public_key(&point[1..]))
}

/// Turns the `r` and `s` of a module into a signature with a low `s` and a recovery id. Returns `None` unless `signer` has signed
/// `root` (safety rule R18).
pub(super) fn signature(r_and_s: &[u8], root: &SigningRoot, signer: Address) -> Option<Signature> {
    let signature = k256::ecdsa::Signature::from_slice(r_and_s).ok()?;
    let (r, s) = signature.normalize_s().split_bytes();
    let mut candidates = [27, 28].into_iter().filter_map(|v| Signature::new(B256::from_slice(&r), B256::from_slice(&s), v).ok());
    candidates.find(|candidate| recover(root, candidate).is_ok_and(|recovered| recovered == signer))
}

#[cfg(test)]
mod tests {
    use k256::ecdsa::SigningKey;

    use super::*;
    use crate::key::Key;

    #[test]
    fn a_signature_with_either_s_gets_ethereums_form_and_any_other_answer_is_refused() {
        let key = Key::from_bytes(&[7; 32]).unwrap();
        for root in (1..=8).map(|byte| SigningRoot::new(B256::repeat_byte(byte))) {
            let expected = key.sign(&root).unwrap();
            let low = k256::ecdsa::Signature::from_slice(&[expected.r().0, expected.s().0].concat()).unwrap();
            let high = k256::ecdsa::Signature::from_scalars(low.r(), -low.s()).unwrap();
            for answer in [low.to_vec(), high.to_vec()] {
                assert_eq!(signature(&answer, &root, key.address()), Some(expected));
                assert_eq!(signature(&answer, &root, Address::ZERO), None);
            }
            for answer in [&[][..], &[0; 64], &[0xff; 64], &low.to_vec()[1..], low.to_der().as_bytes()] {
                assert_eq!(signature(answer, &root, key.address()), None);
            }
        }
    }

    #[test]
    fn a_point_gives_its_address_with_or_without_its_wrapping_but_not_on_another_curve() {
        let secret = SigningKey::from_slice(&[7; 32]).unwrap();
        let point = secret.verifying_key().to_sec1_point(false).as_bytes().to_vec();
        let expected = Some(Key::from_secret(secret).address());
        assert_eq!([address(&point), address(&[b"\x04\x41", &point[..]].concat())], [expected; 2]);
        assert_eq!([&[][..], &[4; 65], b"\x04\x41", &point[..33]].map(address), [None; 4]);
    }
}
