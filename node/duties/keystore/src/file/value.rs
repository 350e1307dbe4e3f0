//! Parsing of single values in a keystore file, and redaction of invalid values in error messages.

use std::path::Path;

use alloy_primitives::{Address, hex};
use k256::SecretKey;
use ollin_console::path::sought_in;
use ollin_console::secret;
use ollin_protocol::field::Fr;
use reqwest::Url;
use zeroize::Zeroizing;

use crate::fault::{FieldLocation, KeystoreFault};
use crate::json::Json;

/// The maximum length of an invalid value that is quoted in a message. A longer value might reveal a large part of a private key.
const SHOWN_CHARACTERS_MAX: usize = 24;

/// Decodes `0x` and 64 hex digits.
pub(super) fn key_bytes(text: &str) -> Option<Zeroizing<[u8; 32]>> {
    let mut bytes = Zeroizing::new([0; 32]);
    let digits = text.strip_prefix("0x").filter(|digits| digits.len() == 64)?;
    hex::decode_to_slice(digits, bytes.as_mut_slice()).ok().map(|()| bytes)
}

/// Parses a private key. It leaves the slow derivation of the address to the caller that needs it.
pub(super) fn private_key(place: &FieldLocation, text: &str) -> Result<SecretKey, KeystoreFault> {
    let rule = "a private key: 0x and 64 hex digits";
    if let Some(bytes) = key_bytes(text) {
        let range = "a number from 1 to the order of secp256k1 less 1";
        let make = "make a key with `ollin keys new`";
        return SecretKey::from_slice(bytes.as_slice()).map_err(|_| place.fault(describe_secret(text), range, make));
    }
    let remedy = if is_placeholder(text) {
        "this is the guide's placeholder, put the key itself in its place (`ollin keys new` makes one)"
    } else if text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        "write 0x in front"
    } else if text.split_whitespace().count() >= 12 {
        "this looks like a recovery phrase: write it as {\"mnemonic\": \"...\"}, without a list around it, and keep other keys in a validator of their own"
    } else {
        "copy the key again"
    };
    Err(place.fault(describe_secret(text), rule, remedy))
}

/// Parses an L1 address. The `0x` prefix is optional, and mixed case must match the EIP-55 checksum.
///
/// Source: npm @aztec/foundation 4.1.2, `src/eth-address/index.ts`.
pub(super) fn address(place: &FieldLocation, json: &Json) -> Result<Address, KeystoreFault> {
    let rule = "an Ethereum address: 0x and 40 hex digits";
    let text = text(place, json, rule)?;
    if !is_address(text) {
        let remedy = if is_placeholder(text) {
            "this is the guide's placeholder, put the address in its place, or leave the field out"
        } else if is_long_hex(text) {
            "this has the length of a private key or an Aztec address"
        } else {
            ""
        };
        return Err(place.fault(describe_public(text), rule, remedy));
    }
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let mixed = digits.bytes().any(|byte| byte.is_ascii_uppercase()) && digits.bytes().any(|byte| byte.is_ascii_lowercase());
    let prefixed = format!("0x{digits}");
    if mixed && Address::parse_checksummed(&prefixed, None).is_err() {
        let remedy = "a digit is wrong; if you are sure of it, write it in lower case";
        return Err(place.fault(describe_public(text), "an address with a right checksum (EIP-55)", remedy));
    }
    prefixed.parse().map_err(|_| place.fault(describe_public(text), rule, ""))
}

/// Parses an Aztec address, which is a BN254 field element in hex.
pub(super) fn aztec_address(place: &FieldLocation, json: &Json) -> Result<Fr, KeystoreFault> {
    let rule = "an Aztec address: 0x and 64 hex digits, below the order of BN254";
    let text = text(place, json, rule)?;
    let mut bytes = [0; 32];
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let parsed = (digits.len() == 64 && hex::decode_to_slice(digits, &mut bytes).is_ok()).then(|| Fr::from_be_bytes(&bytes).ok());
    parsed.flatten().ok_or_else(|| {
        let remedy = if is_placeholder(text) {
            "this is the guide's placeholder, put the address of your deployed Aztec account in its place"
        } else if is_address(text) {
            "this is an Ethereum address; fees are paid to an account on Aztec"
        } else {
            ""
        };
        place.fault(describe_public(text), rule, remedy)
    })
}

/// Checks the URL of a remote signer. A fault does not quote the URL, because it may contain credentials.
pub(super) fn signer_url(place: &FieldLocation, json: &Json) -> Result<String, KeystoreFault> {
    let rule = "the URL of a remote signer, with http:// or https://";
    let text = text(place, json, rule)?;
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    url.map(|_| text.to_owned()).ok_or_else(|| place.fault(describe_secret(text), rule, ""))
}

/// Returns the JSON value as a string. For any other type, returns a fault with `rule` as the expected value.
pub(super) fn text<'a>(place: &FieldLocation, json: &'a Json, rule: &str) -> Result<&'a str, KeystoreFault> {
    json.text().ok_or_else(|| place.fault(format!("is {}", json.kind()), rule, ""))
}

/// Parses an integer in the range `min..=max`.
pub(super) fn number(place: &FieldLocation, json: &Json, min: u32, max: u32) -> Result<u32, KeystoreFault> {
    let rule = || format!("a whole number from {min} to {max}");
    match json {
        Json::Number(number) => {
            let in_range = u32::try_from(*number).ok().filter(|number| (min..=max).contains(number));
            in_range.ok_or_else(|| place.fault(format!("is {number}"), rule(), ""))
        }
        Json::Null | Json::Bool | Json::OtherNumber | Json::Text(_) | Json::List(_) | Json::Object(_) => {
            Err(place.fault(format!("is {}", json.kind()), rule(), ""))
        }
    }
}

/// Describes, for an error message, the value of a field that may hold a secret. Only its length is given, unless it is a
/// placeholder such as `ETH_PRIVATE_KEY_0`.
pub(super) fn describe_secret(text: &str) -> String {
    match is_placeholder(text) {
        true => format!("is \"{text}\""),
        false => format!("is <{} characters>", text.chars().count()),
    }
}

/// Describes, for an error message, a path that cannot be read. It may be a key that was written in place of the path.
pub(super) fn describe_unreadable(path: &Path, error: &std::io::Error) -> String {
    format!("is {}, which cannot be read ({error}){}", secret::hide(&path.to_string_lossy()), sought_in(path))
}

/// Describes, for an error message, the value of a field that is not secret. A long value might be a misplaced key, so at most
/// its length and its first and last characters are given.
fn describe_public(text: &str) -> String {
    let characters = text.chars().count();
    if is_address(text) || (characters <= SHOWN_CHARACTERS_MAX && !text.chars().any(char::is_control)) {
        return format!("is \"{text}\"");
    }
    match (is_long_hex(text), text.get(..4), text.len().checked_sub(2).and_then(|start| text.get(start..))) {
        (true, Some(head), Some(tail)) if text.starts_with("0x") => format!("is {head}…{tail} ({characters} characters)"),
        _ => format!("is <{characters} characters>"),
    }
}

/// Checks whether the text is a placeholder from Aztec's setup guide, such as `ETH_PRIVATE_KEY_0`, `ETH_ADDRESS_2` or
/// `AZTEC_ADDRESS_0`.
fn is_placeholder(text: &str) -> bool {
    let is_word = text.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_');
    is_word
        && text.len() <= SHOWN_CHARACTERS_MAX
        && (text.starts_with("ETH_") || text.starts_with("AZTEC_") || text.contains("_KEY"))
}

pub(super) fn is_address(text: &str) -> bool {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    digits.len() == 40 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_long_hex(text: &str) -> bool {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    digits.len() >= 48 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}
