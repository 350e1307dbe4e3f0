//! Encrypted key files, in JSON V3 format for Ethereum accounts and in EIP-2335 format for BLS keys. Both use PBKDF2, because the
//! official tools accept no other key derivation function for BLS key files.
//!
//! Source: npm @aztec/foundation 4.1.2, `src/crypto/bls/bn254_keystore.ts`.

use std::num::NonZeroU32;

use aes::cipher::{KeyIvInit, StreamCipher};
use alloy::primitives::{hex, keccak256};
use ring::{digest, pbkdf2};
use serde_json::{Value, json};
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use crate::account_key::AccountKey;
use crate::bls::BlsKey;
use crate::error::KeysError;

/// The command-line flag that names the password file.
pub(crate) const FLAG: &str = "--password-file";
const CIPHER: &str = "aes-128-ctr";
const PRF: &str = "hmac-sha256";
/// The number of PBKDF2 rounds for a password that a person chose. The value is from EIP-2335.
const CHOSEN_PASSWORD_ROUNDS: NonZeroU32 = NonZeroU32::new(262_144).expect("not zero");
/// The number of PBKDF2 rounds for a generated password. It is low because 256 random bits need no stretching, and a replica runs
/// these rounds for every key at every start.
const RANDOM_PASSWORD_ROUNDS: NonZeroU32 = NonZeroU32::new(1024).expect("not zero");
/// The maximum number of PBKDF2 rounds. A key file that specifies more is rejected.
pub(crate) const ROUNDS_MAX: u32 = 10_000_000;

/// A password for encrypting key files, with the number of PBKDF2 rounds that suits it.
pub(crate) struct Password {
    pub(crate) text: Zeroizing<String>,
    rounds: NonZeroU32,
}

/// An error from decrypting a BLS key file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BlsFileError {
    #[error("is not an EIP-2335 file with pbkdf2 and {CIPHER}")]
    Form,
    #[error("the password does not open")]
    Password,
}

/// An encrypted private key and its encryption parameters, before they are formatted as a key file.
struct EncryptedKey {
    parameters: Value,
    iv: String,
    ciphertext: String,
    /// The input to the hash that the key file stores as its MAC (JSON V3) or checksum (EIP-2335). That hash reveals a wrong
    /// password on decryption.
    authenticated: Zeroizing<Vec<u8>>,
}

impl Password {
    pub(crate) fn random() -> Self {
        Self { text: Zeroizing::new(hex::encode(rand::random::<[u8; 32]>())), rounds: RANDOM_PASSWORD_ROUNDS }
    }

    /// Validates a password that the operator chose. It must be one line of at least 12 printable ASCII characters, because tools
    /// that read key files normalise other characters in different ways.
    pub(crate) fn from_operator(text: &str) -> Result<Self, KeysError> {
        let text = text.trim_end_matches(['\r', '\n']);
        if text.len() < 12 || !text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            let expected = "one line of at least 12 ASCII characters: leave the flag out for a random password";
            return Err(KeysError::Content { flag: FLAG, found: "holds no usable password".to_owned(), expected });
        }
        Ok(Self { text: Zeroizing::new(text.to_owned()), rounds: CHOSEN_PASSWORD_ROUNDS })
    }

    pub(crate) fn account_file(&self, account: &AccountKey) -> Value {
        let EncryptedKey { parameters, iv, ciphertext, authenticated } = self.encrypt(account.to_bytes());
        let crypto = json!({
            "kdf": "pbkdf2", "kdfparams": parameters,
            "cipher": CIPHER, "cipherparams": {"iv": iv}, "ciphertext": ciphertext,
            "mac": hex::encode(keccak256(&authenticated)),
        });
        json!({"version": 3, "id": uuid(), "address": hex::encode(account.address()), "crypto": crypto})
    }

    pub(crate) fn bls_file(&self, key: &BlsKey, index: u32) -> Value {
        let EncryptedKey { parameters, iv, ciphertext, authenticated } = self.encrypt(*key.to_bytes());
        let checksum = hex::encode(digest::digest(&digest::SHA256, &authenticated));
        let crypto = json!({
            "kdf": {"function": "pbkdf2", "params": parameters, "message": ""},
            "cipher": {"function": CIPHER, "params": {"iv": iv}, "message": ciphertext},
            "checksum": {"function": "sha256", "params": {}, "message": checksum},
        });
        json!({"version": 4, "uuid": uuid(), "path": BlsKey::path(index), "pubkey": key.public_compressed(), "crypto": crypto})
    }

    fn encrypt(&self, mut key: [u8; 32]) -> EncryptedKey {
        let (salt, iv): ([u8; 32], [u8; 16]) = rand::random();
        let derived = derive(&self.text, &salt, self.rounds);
        apply_cipher(&derived, iv, &mut key);
        EncryptedKey {
            parameters: json!({"c": self.rounds, "dklen": 32, "prf": PRF, "salt": hex::encode(salt)}),
            iv: hex::encode(iv),
            ciphertext: hex::encode(key),
            authenticated: mac_input(&derived, &key),
        }
    }
}

/// Decrypts the BLS key in an EIP-2335 file. The format's checksum does not cover the IV, so the result is also checked against
/// the public key in the file.
pub(crate) fn decrypt_bls(text: &str, password: &str, rounds_max: u32) -> Result<BlsKey, BlsFileError> {
    fn bytes<T: TryFrom<Vec<u8>>>(value: &Value) -> Result<T, BlsFileError> {
        value.as_str().and_then(|text| hex::decode(text).ok()?.try_into().ok()).ok_or(BlsFileError::Form)
    }
    let file: Value = serde_json::from_str(text).map_err(|_| BlsFileError::Form)?;
    let [kdf, cipher, checksum] = ["kdf", "cipher", "checksum"].map(|module| &file["crypto"][module]);
    let is_known = kdf["function"] == "pbkdf2" && kdf["params"]["prf"] == PRF && cipher["function"] == CIPHER;
    let rounds = kdf["params"]["c"].as_u64().and_then(|rounds| NonZeroU32::new(rounds.try_into().ok()?));
    let rounds = rounds.filter(|rounds| is_known && rounds.get() <= rounds_max).ok_or(BlsFileError::Form)?;
    let password = Zeroizing::new(password.nfkd().collect::<String>());
    let derived = derive(&password, &bytes::<Vec<u8>>(&kdf["params"]["salt"])?, rounds);
    let mut key = Zeroizing::new(bytes::<[u8; 32]>(&cipher["message"])?);
    if digest::digest(&digest::SHA256, &mac_input(&derived, &key)).as_ref() != bytes::<[u8; 32]>(&checksum["message"])? {
        return Err(BlsFileError::Password);
    }
    apply_cipher(&derived, bytes(&cipher["params"]["iv"])?, &mut key);
    let public: [u8; 32] = bytes(&file["pubkey"])?;
    BlsKey::from_bytes(&key).filter(|key| key.public_compressed() == public).ok_or(BlsFileError::Form)
}

fn derive(password: &str, salt: &[u8], rounds: NonZeroU32) -> Zeroizing<[u8; 32]> {
    let mut derived = Zeroizing::new([0; 32]);
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, salt, password.as_bytes(), derived.as_mut_slice());
    derived
}

fn apply_cipher(derived: &[u8; 32], iv: [u8; 16], text: &mut [u8; 32]) {
    ctr::Ctr128BE::<aes::Aes128>::new((&derived.as_chunks::<16>().0[0]).into(), &iv.into()).apply_keystream(text);
}

fn mac_input(derived: &[u8; 32], ciphertext: &[u8; 32]) -> Zeroizing<Vec<u8>> {
    Zeroizing::new([&derived[16..], ciphertext].concat())
}

fn uuid() -> String {
    uuid::Uuid::new_v4().to_string()
}
