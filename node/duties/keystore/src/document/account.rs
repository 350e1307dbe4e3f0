//! The forms in which a keystore names accounts and remote signers.

use std::ops::{Deref, Range};

use alloy_primitives::Address;
use serde::Serialize;
use zeroize::Zeroizing;

/// A private key, a mnemonic or a password, which is erased from memory when it is dropped.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<String>);

/// A field such as `attester` or `publisher`.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Accounts {
    List(Vec<Account>),
    One(Account),
}

#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Account {
    /// The key is at the default remote signer, or else in the hardware module.
    Address(#[serde(serialize_with = "with_checksum")] Address),
    PrivateKey(Secret),
    /// An attester, with the key by which it registers.
    WithBls {
        eth: Box<Self>,
        #[serde(skip_serializing_if = "Option::is_none")]
        bls: Option<Box<Self>>,
    },
    /// An encrypted key file, or a directory of them.
    Encrypted {
        path: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        password: Option<Secret>,
    },
    Remote {
        #[serde(serialize_with = "with_checksum")]
        address: Address,
        #[serde(flatten)]
        signer: SignerAccess,
    },
    /// A mnemonic, which must not stand in a list.
    Mnemonic(MnemonicRange),
}

#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MnemonicRange {
    pub(crate) mnemonic: Secret,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) account_index: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) account_count: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) address_index: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) address_count: Option<u32>,
}

/// The field `remoteSigner`.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum SignerField {
    Url(String),
    Access(SignerAccess),
}

/// A remote signer's URL, with the client certificate for it.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SignerAccess {
    pub remote_signer_url: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert_path: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert_pass: Option<Secret>,
}

impl Secret {
    pub(crate) fn new(text: &str) -> Self {
        Self(text.to_owned().into())
    }
}

impl Deref for Secret {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Serialize for Secret {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl MnemonicRange {
    pub(crate) fn accounts(&self) -> Range<u32> {
        indices(self.account_index, self.account_count)
    }

    pub(crate) fn addresses(&self) -> Range<u32> {
        indices(self.address_index, self.address_count)
    }
}

impl SignerField {
    pub(crate) fn access(&self) -> SignerAccess {
        match self.clone() {
            Self::Url(remote_signer_url) => SignerAccess { remote_signer_url, cert_path: None, cert_pass: None },
            Self::Access(access) => access,
        }
    }
}

impl Accounts {
    /// Returns the field for these accounts, or `None` if there are none. A single account stands without a list.
    pub fn of(accounts: impl IntoIterator<Item = Account>) -> Option<Self> {
        let mut list = Vec::from_iter(accounts);
        if list.len() > 1 { Some(Self::List(list)) } else { list.pop().map(Self::One) }
    }

    pub fn items(&self) -> &[Account] {
        match self {
            Self::List(list) => list,
            Self::One(account) => std::slice::from_ref(account),
        }
    }

    pub(super) fn items_mut(&mut self) -> &mut [Account] {
        match self {
            Self::List(list) => list,
            Self::One(account) => std::slice::from_mut(account),
        }
    }
}

impl Account {
    /// Returns the account without its BLS key.
    pub fn eth(&self) -> &Self {
        if let Self::WithBls { eth, .. } = self { eth } else { self }
    }

    /// Returns the remote signer that the account itself names.
    pub fn signer(&self) -> Option<&SignerAccess> {
        if let Self::Remote { signer, .. } = self.eth() { Some(signer) } else { None }
    }

    /// Returns `eth` with this account's BLS key.
    pub(super) fn with_eth(&self, eth: Self) -> Self {
        if let Self::WithBls { bls, .. } = self { Self::WithBls { eth: eth.into(), bls: bls.clone() } } else { eth }
    }

    /// Writes `default` into an account that is only an address, so that the account means the same in any file.
    pub(super) fn with_signer(&self, default: Option<&SignerField>) -> Self {
        let (Self::Address(address), Some(default)) = (self.eth(), default) else { return self.clone() };
        self.with_eth(Self::Remote { address: *address, signer: default.access() })
    }
}

fn indices(first: Option<u32>, count: Option<u32>) -> Range<u32> {
    let first = first.unwrap_or(0);
    first..first.saturating_add(count.unwrap_or(1))
}

fn with_checksum<S: serde::Serializer>(address: &Address, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(address)
}
