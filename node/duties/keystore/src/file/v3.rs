//! Decryption of JSON V3 key files (Web3 Secret Storage). A file's parameters are validated first, because the decryption library
//! does not check them.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;

use alloy::signers::local::PrivateKeySigner;
use alloy_primitives::{Address, hex};
use nix::sys::memfd::{MFdFlags, memfd_create};
use serde_json::{Map, Value};

use super::diagnostics::LoadDiagnostics;
use crate::fault::{FieldLocation, KeystoreFault};
use crate::json::Json;
use crate::key::Key;

/// The maximum memory in bytes that scrypt may need, computed as `128 * n * r`. Above it, key derivation takes minutes or
/// exhausts memory.
const SCRYPT_MEMORY_MAX: u64 = 1 << 30;
/// The maximum number of PBKDF2 rounds, ten times the most that any known tool writes.
const PBKDF2_ROUNDS_MAX: u64 = 10_000_000;
/// The length of the derived key in bytes. One half is the decryption key, and the other half is the MAC key.
const DERIVED_BYTES: u64 = 32;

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
    let unreadable = |error: std::io::Error| {
        fault(super::value::describe_unreadable(file, &error), "a JSON V3 key file", "check path and owner")
    };
    let (text, metadata) = super::read(file).map_err(unreadable)?;
    reading.warn_about_mode(file, &metadata);
    let json = Json::parse(&text).map_err(|_| fault(format!("is {name}, which is not JSON"), "a JSON V3 key file", ""))?;
    let stated = check(&json).map_err(|rule| {
        fault(format!("is {name}"), rule, "keep this file, and export its key to a new one with a current tool")
    })?;
    let copy = copy_to_memory_file(&text).map_err(unreadable)?;
    let signer = PrivateKeySigner::decrypt_keystore(format!("/proc/self/fd/{}", copy.as_raw_fd()), password).map_err(|_| {
        fault(format!("is {name}, which the password does not open"), "the password of that file", "check password")
    })?;
    let key = Key::from_secret(signer.into_credential());
    match stated {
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
    json.member("Crypto").or_else(|| json.member("crypto"))
}

/// Copies the text of a validated key file into an in-memory file, and renames its `Crypto` member to `crypto`. The decryption
/// library reads only from a path and accepts only the lower-case name.
fn copy_to_memory_file(text: &str) -> std::io::Result<File> {
    let mut members: Map<String, Value> = serde_json::from_str(text)?;
    if let Some(crypto) = members.remove("Crypto").filter(|crypto| !crypto.is_null()) {
        members.insert("crypto".to_owned(), crypto);
    }
    let file = File::from(memfd_create(c"key-file", MFdFlags::MFD_CLOEXEC)?);
    serde_json::to_writer(&file, &members)?;
    Ok(file)
}

/// Validates a key file's format and key derivation parameters, and returns the address that the file states, if any. The error
/// describes what was expected.
pub(super) fn check(json: &Json) -> Result<Option<Address>, &'static str> {
    let rule = "a JSON V3 key file: version 3, aes-128-ctr, scrypt or pbkdf2";
    let number = |json: Option<&Json>| match json {
        Some(Json::Number(number)) => Some(*number),
        _ => None,
    };
    let crypto = crypto(json).ok_or(rule)?;
    let text = |name: &str| crypto.member(name).and_then(Json::text);
    if number(json.member("version")) != Some(3) || text("cipher") != Some("aes-128-ctr") {
        return Err(rule);
    }
    let bytes = |text: Option<&str>| text.and_then(|text| hex::decode(text).ok()).map(|bytes| bytes.len());
    let vector = crypto.member("cipherparams").and_then(|params| params.member("iv")).and_then(Json::text);
    if bytes(vector) != Some(16) || bytes(text("ciphertext")) != Some(32) || bytes(text("mac")) != Some(32) {
        return Err("an iv of 16, a ciphertext of 32 and a mac of 32 bytes");
    }
    let params = crypto.member("kdfparams").ok_or(rule)?;
    let param = |name: &str| number(params.member(name));
    if param("dklen") != Some(DERIVED_BYTES) {
        return Err("a derived key of 32 bytes (dklen)");
    }
    match text("kdf") {
        Some("scrypt") => {
            let (n, r, p) = (param("n").ok_or(rule)?, param("r").ok_or(rule)?, param("p").ok_or(rule)?);
            let memory = n.checked_mul(r).and_then(|product| product.checked_mul(128));
            let is_sound = n.is_power_of_two() && n > 1 && (1..=64).contains(&r) && (1..=64).contains(&p);
            if !is_sound || memory.is_none_or(|memory| memory > SCRYPT_MEMORY_MAX) {
                return Err("scrypt parameters that need at most 1 GiB");
            }
        }
        Some("pbkdf2") => {
            let rounds = param("c").ok_or(rule)?;
            let is_sha256 = params.member("prf").and_then(Json::text) == Some("hmac-sha256");
            if !is_sha256 || !(1..=PBKDF2_ROUNDS_MAX).contains(&rounds) {
                return Err("pbkdf2 with hmac-sha256 and at most 10000000 rounds");
            }
        }
        Some(_) | None => return Err(rule),
    }
    let stated = json.member("address").and_then(Json::text).unwrap_or_default();
    Ok(format!("0x{}", stated.trim_start_matches("0x")).parse().ok())
}
