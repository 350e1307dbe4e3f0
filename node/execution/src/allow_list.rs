//! The functions that may run in setup. A transaction that fails there pays nothing, so that only trusted code is let in.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/config.ts`, `src/msg_validators/tx_validator/{phases_validator,allowed_public_setup}.ts`.

use std::str::FromStr;

use alloy_primitives::{B256, b256, hex};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::PublicCallRequest;
use ollin_world_state::ReadError;

use crate::invalid::Invalid;
use crate::protocol_contract::{AUTH_REGISTRY, FEE_JUICE, INCREASE_PUBLIC_BALANCE};

/// Stands for a caller that hides itself: p - 1.
const NULL_SENDER: B256 = b256!("30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000000");

/// `_set_authorized`, `set_authorized` and `_increase_public_balance`.
static PROTOCOL: [Allowed; 3] = [
    Allowed {
        calldata_fields: Some(4),
        only_self: true,
        rejects_null: true,
        ..Allowed::any(Target::Instance(AUTH_REGISTRY), 0x6196_6b7c)
    },
    Allowed { calldata_fields: Some(3), rejects_null: true, ..Allowed::any(Target::Instance(AUTH_REGISTRY), 0xb839_de91) },
    Allowed { calldata_fields: Some(3), only_self: true, ..Allowed::any(Target::Instance(FEE_JUICE), INCREASE_PUBLIC_BALANCE) },
];

/// The protocol's three functions, and those that an operator adds in the form of `TX_PUBLIC_SETUP_ALLOWLIST`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowList {
    added: Vec<Allowed>,
}

/// The first entry that cannot be read, counted from 1. It is worded as what was expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "I:address:selector or C:class:selector in hex, optionally followed by flags as in :os+rn+cl=4, as entry {0} of the comma list"
)]
pub struct AllowListError(usize);

/// One function that may run in setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowed {
    /// Whose function it is.
    pub target: Target,
    /// The first field of its calldata.
    pub selector: u32,
    /// The length that its calldata must have; `None` for any.
    pub calldata_fields: Option<usize>,
    /// Whether only its own contract may call it.
    pub only_self: bool,
    /// Whether its caller must show itself.
    pub rejects_null: bool,
}

/// The contracts that an entry is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The one at this address.
    Instance(Fr),
    /// All of this class.
    Class(Fr),
}

impl AllowList {
    /// The protocol's entries, and then the operator's.
    pub fn entries(&self) -> impl Iterator<Item = &Allowed> {
        PROTOCOL.iter().chain(&self.added)
    }

    /// What speaks against a call of the setup. The contract's `class` is asked for only if an entry could need it.
    pub(crate) fn judge(
        &self,
        call: &PublicCallRequest,
        calldata: &[Fr],
        class: impl FnOnce() -> Result<Option<Fr>, ReadError>,
    ) -> Result<Option<Invalid>, ReadError> {
        let Some(selector) = calldata.first().and_then(|first| u32::try_from(first.to_u256()).ok()) else {
            return Ok(Some(Invalid::Unreadable));
        };
        let find = |target| self.entries().find(|entry| (entry.target, entry.selector) == (target, selector));
        let mut entry = find(Target::Instance(call.contract_address));
        if entry.is_none() && self.added.iter().any(|entry| matches!(entry.target, Target::Class(_))) {
            let Some(class) = class()? else { return Ok(Some(Invalid::SetupContract)) };
            entry = find(Target::Class(class));
        }
        Ok(entry.map_or(Some(Invalid::SetupFunction), |entry| entry.judge(call, calldata)))
    }
}

impl FromStr for AllowList {
    type Err = AllowListError;

    fn from_str(text: &str) -> Result<Self, AllowListError> {
        let entries = text.split(',').map(str::trim).zip(1..).filter(|(entry, _)| !entry.is_empty());
        Ok(Self {
            added: entries
                .map(|(entry, number)| Allowed::parse(entry).ok_or(AllowListError(number)))
                .collect::<Result<_, _>>()?,
        })
    }
}

impl Allowed {
    const fn any(target: Target, selector: u32) -> Self {
        Self { target, selector, calldata_fields: None, only_self: false, rejects_null: false }
    }

    fn parse(entry: &str) -> Option<Self> {
        let mut parts = entry.splitn(4, ':');
        let target = match (parts.next()?, parts.next()?.parse().ok()?) {
            ("I", address) => Target::Instance(address),
            ("C", id) => Target::Class(id),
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

    fn judge(&self, call: &PublicCallRequest, calldata: &[Fr]) -> Option<Invalid> {
        if self.calldata_fields.is_some_and(|fields| fields != calldata.len()) {
            Some(Invalid::SetupCalldata)
        } else if self.only_self && call.msg_sender != call.contract_address {
            Some(Invalid::SetupSender)
        } else {
            (self.rejects_null && call.msg_sender.to_word() == NULL_SENDER).then_some(Invalid::SetupNullSender)
        }
    }
}
