//! BIP-39 mnemonics, and the derivation of Ethereum and BLS keys from them.

use coins_bip32::xkeys::Parent;
use coins_bip39::{English, Wordlist};
use k256::ecdsa::SigningKey;
use zeroize::Zeroizing;

use crate::account_key::AccountKey;
use crate::bls::BlsKey;
use crate::error::KeysError;

/// The command-line flag that names the mnemonic file.
pub(crate) const FLAG: &str = "--from-mnemonic";

/// An English BIP-39 phrase with a valid checksum.
pub(crate) struct Mnemonic(coins_bip39::Mnemonic<English>);

impl Mnemonic {
    /// Generates a 24-word mnemonic with a cryptographic random generator that the operating system seeds.
    pub(crate) fn generate() -> Self {
        Self(coins_bip39::Mnemonic::new_from_entropy(rand::random::<[u8; 32]>().into()))
    }

    /// Parses a mnemonic, ignoring letter case and extra whitespace. The errors are built here because the BIP-39 library's
    /// errors quote the secret words.
    pub(crate) fn parse(text: &str) -> Result<Self, KeysError> {
        if let Some(strays) = ollin_console::mnemonic::stray_characters(text) {
            let expected = "only the words, separated by spaces";
            return Err(KeysError::Content { flag: FLAG, found: format!("holds {strays}"), expected });
        }
        let expected = "12, 15, 18, 21 or 24 English words of BIP-39: compare their spelling and order with your copy";
        let fault = |found| KeysError::Content { flag: FLAG, found, expected };
        let text = Zeroizing::new(text.to_ascii_lowercase());
        let words: Vec<&str> = text.split_whitespace().collect();
        if ![12, 15, 18, 21, 24].contains(&words.len()) {
            return Err(fault(format!("holds {} words", words.len())));
        }
        if let Some(index) = words.iter().position(|word| English::get_index(word).is_err()) {
            return Err(fault(format!("has an unknown word at position {}", index + 1)));
        }
        Zeroizing::new(words.join(" ")).parse().map(Self).map_err(|_| fault("holds words with a wrong checksum".to_owned()))
    }

    pub(crate) fn phrase(&self) -> Zeroizing<String> {
        self.0.to_phrase()
    }

    /// Derives the first `count` accounts under `m/44'/60'/0'/0`, the path that wallets use.
    pub(crate) fn accounts(&self, count: u32) -> Result<Vec<AccountKey>, KeysError> {
        let parent = self.0.derive_key("m/44'/60'/0'/0", None).map_err(|_| KeysError::Derivation(0))?;
        let account = |index| {
            let child = parent.derive_child(index).map_err(|_| KeysError::Derivation(index))?;
            Ok(AccountKey::new(SigningKey::clone(child.as_ref())))
        };
        (0..count).map(account).collect()
    }

    /// Derives the BLS key of the attester at `index`.
    pub(crate) fn bls_key(&self, index: u32) -> Result<BlsKey, KeysError> {
        let seed = self.0.to_seed(None).ok();
        seed.and_then(|seed| BlsKey::derive(&seed, index)).ok_or(KeysError::Derivation(index))
    }
}
