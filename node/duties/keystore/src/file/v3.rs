//! Decryption of JSON V3 key files (Web3 Secret Storage). It accepts the variants of the format that the official node accepts,
//! within limits on time and memory.
//!
//! Source: npm @ethersproject/json-wallets 5, `src.ts/keystore.ts`, which npm @aztec/node-keystore 4.1.2 uses.

use std::num::NonZeroU32;
use std::path::Path;

use aes::cipher::{KeyIvInit, StreamCipher};
use alloy_primitives::{Address, hex, keccak256};
use ring::pbkdf2;
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use super::diagnostics::LoadDiagnostics;
use super::value;
use crate::fault::{FieldLocation, KeystoreFault};
use crate::json::Json;
use crate::key::Key;

/// The maximum memory in bytes that scrypt may need, computed as `128 * n * r`. Above it, key derivation takes minutes or
/// exhausts memory.
const SCRYPT_MEMORY_MAX: u64 = 1 << 30;
/// The maximum number of PBKDF2 rounds, ten times the most that any known tool writes.
const PBKDF2_ROUNDS_MAX: u32 = 10_000_000;
const FORMAT: &str = "a JSON V3 key file: version 3, aes-128-ctr, scrypt or pbkdf2";

/// The validated contents of a key file.
pub(super) struct KeyFile {
    pub(super) derivation: Derivation,
    salt: Vec<u8>,
    iv: [u8; 16],
    ciphertext: [u8; 32],
    mac: [u8; 32],
    /// The address that the file states, if any.
    address: Option<Address>,
}

/// The function that derives 32 bytes from the password. One half is the decryption key, and the other half is the MAC key.
pub(super) enum Derivation {
    Scrypt(scrypt::Params),
    Pbkdf2(pbkdf2::Algorithm, NonZeroU32),
}

/// Decrypts one JSON V3 key file. `place` is the location of the keystore entry that refers to the file, and is used in error
/// messages.
pub(super) fn decrypt(
    place: &FieldLocation,
    file: &Path,
    password: &str,
    reading: &mut LoadDiagnostics,
) -> Result<Key, KeystoreFault> {
    let name = file.display();
    let fault = |found: String, expected: &str, remedy: &str| place.key("path").fault(found, expected, remedy);
    let (text, metadata) = super::read(file, reading.mode)
        .map_err(|error| fault(value::describe_unreadable(file, &error), "a JSON V3 key file", "check path and owner"))?;
    reading.warn_about_mode(file, &metadata);
    let json = Json::parse(&text).map_err(|_| fault(format!("is {name}, which is not JSON"), "a JSON V3 key file", ""))?;
    let key_file = KeyFile::parse(&json).map_err(|rule| {
        fault(format!("is {name}"), rule, "keep this file, and export its key to a new one with a current tool")
    })?;
    let key = reading.cache.get_or_open(password, &text, || key_file.open(password)).ok_or_else(|| {
        fault(format!("is {name}, which the password does not open"), "the password of that file", "check password")
    })?;
    match key_file.address {
        Some(stated) if stated != key.address() => Err(fault(
            format!("is {name}, which names {stated} but holds the key of {}", key.address()),
            "a file whose address matches its key",
            "",
        )),
        Some(_) | None => Ok(key),
    }
}

/// Returns the `crypto` object of a key file. It is also accepted as `Crypto`, which ethers and MyEtherWallet write.
pub(super) fn crypto(json: &Json) -> Option<&Json> {
    json.member_in_any_case("crypto")
}

impl KeyFile {
    /// Returns the address that the file states, or else that of the key which `password` opens.
    pub(super) fn address(&self, password: &str) -> Option<Address> {
        self.address.or_else(|| Some(self.open(password)?.address()))
    }

    /// Validates a key file's format and key derivation parameters. The error describes what was expected.
    pub(super) fn parse(json: &Json) -> Result<Self, &'static str> {
        let crypto = crypto(json).ok_or(FORMAT)?;
        if number(json, "version") != Some(3) || text(crypto, "cipher") != Some("aes-128-ctr") {
            return Err(FORMAT);
        }
        let parameters = crypto.member_in_any_case("kdfparams").ok_or(FORMAT)?;
        let lengths = "an iv of 16, a ciphertext of 32 and a mac of 32 bytes";
        Ok(Self {
            iv: crypto.member_in_any_case("cipherparams").and_then(|parameters| bytes(parameters, "iv")).ok_or(lengths)?,
            ciphertext: bytes(crypto, "ciphertext").ok_or(lengths)?,
            mac: bytes(crypto, "mac").ok_or(lengths)?,
            derivation: Derivation::parse(text(crypto, "kdf").ok_or(FORMAT)?, parameters)?,
            salt: bytes(parameters, "salt").ok_or(FORMAT)?,
            address: text(json, "address").and_then(|address| address.parse().ok()),
        })
    }

    /// Decrypts the key. The official tools encrypt with the password's NFKC form, whereas geth and others use it as it was
    /// typed.
    fn open(&self, password: &str) -> Option<Key> {
        let normalized = Zeroizing::new(password.nfkc().collect::<String>());
        self.open_with(&normalized).or_else(|| self.open_with(Some(password).filter(|typed| *typed != normalized.as_str())?))
    }

    fn open_with(&self, password: &str) -> Option<Key> {
        let mut derived = Zeroizing::new([0; 32]);
        match &self.derivation {
            Derivation::Scrypt(cost) => scrypt::scrypt(password.as_bytes(), &self.salt, cost, derived.as_mut_slice()).ok()?,
            Derivation::Pbkdf2(hash, rounds) => {
                pbkdf2::derive(*hash, *rounds, &self.salt, password.as_bytes(), derived.as_mut_slice())
            }
        }
        let authenticated = Zeroizing::new([&derived[16..], self.ciphertext.as_slice()].concat());
        if keccak256(authenticated.as_slice()).0 != self.mac {
            return None;
        }
        let mut key = Zeroizing::new(self.ciphertext);
        ctr::Ctr128BE::<aes::Aes128>::new_from_slices(&derived[..16], &self.iv).ok()?.apply_keystream(key.as_mut_slice());
        Key::from_bytes(&key)
    }
}

impl Derivation {
    fn parse(name: &str, parameters: &Json) -> Result<Self, &'static str> {
        if number(parameters, "dklen") != Some(32) {
            return Err("a derived key of 32 bytes (dklen)");
        }
        match name.to_ascii_lowercase().as_str() {
            "scrypt" => Self::scrypt(parameters).ok_or("valid scrypt parameters that need at most 1 GiB"),
            "pbkdf2" => Self::pbkdf2(parameters).ok_or("pbkdf2 with hmac-sha256 or hmac-sha512, and at most 10000000 rounds"),
            _ => Err(FORMAT),
        }
    }

    fn scrypt(parameters: &Json) -> Option<Self> {
        let small = |name| number(parameters, name).filter(|number| (1..=64).contains(number));
        let (n, r, p) = (number(parameters, "n").filter(|n| *n > 1 && n.is_power_of_two())?, small("r")?, small("p")?);
        let cost = scrypt::Params::new(n.ilog2().try_into().ok()?, r, p).ok()?;
        (128 * u64::from(n) * u64::from(r) <= SCRYPT_MEMORY_MAX).then_some(Self::Scrypt(cost))
    }

    fn pbkdf2(parameters: &Json) -> Option<Self> {
        let hash = match text(parameters, "prf")? {
            "hmac-sha256" => pbkdf2::PBKDF2_HMAC_SHA256,
            "hmac-sha512" => pbkdf2::PBKDF2_HMAC_SHA512,
            _ => return None,
        };
        Some(Self::Pbkdf2(hash, NonZeroU32::new(number(parameters, "c").filter(|rounds| *rounds <= PBKDF2_ROUNDS_MAX)?)?))
    }
}

fn text<'a>(object: &'a Json, name: &str) -> Option<&'a str> {
    object.member_in_any_case(name)?.text()
}

/// Reads a member that holds hex digits, with or without `0x`.
fn bytes<T: TryFrom<Vec<u8>>>(object: &Json, name: &str) -> Option<T> {
    hex::decode(text(object, name)?).ok()?.try_into().ok()
}

/// Reads a member that holds a whole number, which may be written as a string.
fn number(object: &Json, name: &str) -> Option<u32> {
    if let Json::Number(number) = object.member_in_any_case(name)? {
        return (*number).try_into().ok();
    }
    text(object, name)?.parse().ok()
}
