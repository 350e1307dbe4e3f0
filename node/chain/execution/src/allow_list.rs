//! The allow list of public functions that a transaction may call in its setup phase. A transaction that fails in setup pays no
//! fee, so only trusted code may run there.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/config.ts`, `src/msg_validators/tx_validator/{phases_validator,allowed_public_setup}.ts`.

use std::str::FromStr;

use alloy_primitives::{B256, b256, hex};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::PublicCallRequest;
use ollin_world_state::StateReadError;

use crate::invalid::InvalidReason;
use crate::protocol_contract::{AUTH_REGISTRY, FEE_JUICE, INCREASE_PUBLIC_BALANCE};

/// The `msg_sender` value that stands for a hidden caller. It is the field modulus minus 1.
const NULL_SENDER: B256 = b256!("30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000000");

/// The three protocol functions that are always allowed in setup: `_set_authorized`, `set_authorized` and
/// `_increase_public_balance`.
static PROTOCOL_ENTRIES: [AllowListEntry; 3] = [
    AllowListEntry {
        calldata_fields: Some(4),
        only_self: true,
        rejects_null: true,
        ..AllowListEntry::any(AllowListTarget::Instance(AUTH_REGISTRY), 0x6196_6b7c)
    },
    AllowListEntry {
        calldata_fields: Some(3),
        rejects_null: true,
        ..AllowListEntry::any(AllowListTarget::Instance(AUTH_REGISTRY), 0xb839_de91)
    },
    AllowListEntry {
        calldata_fields: Some(3),
        only_self: true,
        ..AllowListEntry::any(AllowListTarget::Instance(FEE_JUICE), INCREASE_PUBLIC_BALANCE)
    },
];

/// The public functions that a transaction may call in its setup phase. The list has the protocol's three functions and any that
/// the operator adds in the format of `TX_PUBLIC_SETUP_ALLOWLIST`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowList {
    added: Vec<AllowListEntry>,
}

/// An error from parsing an allow list. It holds the 1-based position of the first invalid entry, and its message describes the
/// expected format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "I:address:selector or C:class:selector in hex, optionally followed by flags as in :os+rn+cl=4, as entry {0} of the comma list"
)]
pub struct AllowListError(usize);

/// An allow list entry: a function that may be called in the setup phase, and the conditions on the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllowListEntry {
    /// The contract or contract class that the function belongs to.
    pub target: AllowListTarget,
    /// The function's selector, which is the first field of the calldata.
    pub selector: u32,
    /// The required calldata length in fields, or `None` if any length is allowed.
    pub calldata_fields: Option<usize>,
    /// True if only the function's own contract may call it.
    pub only_self: bool,
    /// True if the caller must not hide its address.
    pub rejects_null: bool,
}

/// The contracts to which an allow list entry applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowListTarget {
    /// The entry applies to the contract at this address.
    Instance(Fr),
    /// The entry applies to all contracts with this class id.
    Class(Fr),
}

impl AllowList {
    /// Returns the protocol's entries, followed by the operator's.
    pub fn entries(&self) -> impl Iterator<Item = &AllowListEntry> {
        PROTOCOL_ENTRIES.iter().chain(&self.added)
    }

    /// Checks a setup call against the allow list, and returns the reason if the call is not allowed. `class` looks up the
    /// contract's class, and is called only if a class entry might match.
    pub(crate) fn check_call(
        &self,
        call: &PublicCallRequest,
        calldata: &[Fr],
        class: impl FnOnce() -> Result<Option<Fr>, StateReadError>,
    ) -> Result<Option<InvalidReason>, StateReadError> {
        let Some(selector) = calldata.first().and_then(|first| u32::try_from(first.to_u256()).ok()) else {
            return Ok(Some(InvalidReason::Unreadable));
        };
        let find = |target| self.entries().find(|entry| (entry.target, entry.selector) == (target, selector));
        let mut entry = find(AllowListTarget::Instance(call.contract_address));
        if entry.is_none() && self.added.iter().any(|entry| matches!(entry.target, AllowListTarget::Class(_))) {
            let Some(class) = class()? else { return Ok(Some(InvalidReason::SetupContract)) };
            entry = find(AllowListTarget::Class(class));
        }
        Ok(entry.map_or(Some(InvalidReason::SetupFunction), |entry| entry.check_call(call, calldata)))
    }
}

impl FromStr for AllowList {
    type Err = AllowListError;

    fn from_str(text: &str) -> Result<Self, AllowListError> {
        let entries = text.split(',').map(str::trim).zip(1..).filter(|(entry, _)| !entry.is_empty());
        Ok(Self {
            added: entries
                .map(|(entry, number)| AllowListEntry::parse(entry).ok_or(AllowListError(number)))
                .collect::<Result<_, _>>()?,
        })
    }
}

impl AllowListEntry {
    const fn any(target: AllowListTarget, selector: u32) -> Self {
        Self { target, selector, calldata_fields: None, only_self: false, rejects_null: false }
    }

    fn parse(entry: &str) -> Option<Self> {
        let mut parts = entry.splitn(4, ':');
        let target = match (parts.next()?, parts.next()?.parse().ok()?) {
            ("I", address) => AllowListTarget::Instance(address),
            ("C", id) => AllowListTarget::Class(id),
            _ => return None,
        };
        let mut allowed = Self::any(target, u32::from_be_bytes(hex::decode_to_array(parts.next()?).ok()?));
        for flag in parts.flat_map(|flags| flags.split_terminator('+')) {
            match flag {
                "os" => allowed.only_self = true,
                "rn" => allowed.rejects_null = true,
                _ => allowed.calldata_fields = Some(flag.strip_prefix("cl=")?.parse().ok()?),
            }
        }
        Some(allowed)
    }

    fn check_call(&self, call: &PublicCallRequest, calldata: &[Fr]) -> Option<InvalidReason> {
        if self.calldata_fields.is_some_and(|fields| fields != calldata.len()) {
            Some(InvalidReason::SetupCalldata)
        } else if self.only_self && call.msg_sender != call.contract_address {
            Some(InvalidReason::SetupSender)
        } else {
            (self.rejects_null && call.msg_sender.to_word() == NULL_SENDER).then_some(InvalidReason::SetupNullSender)
        }
    }
}
