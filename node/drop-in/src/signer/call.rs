//! The calls of an official node's remote signer.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/signer.ts`.

use alloy_primitives::{Address, B256};
use serde_json::Value;

use super::typed_data::TypedDataError;
use crate::activity::excerpt;
use crate::desk::NotSigned;

pub(super) const BODY_BYTES: usize = 64 << 10;

/// A call that is served.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Call {
    Accounts,
    Sign(Address, B256),
    SignTypedData(Address, String),
}

/// Why a call has no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error("the body is over 64 KiB: if it is a transaction, give the node a publisher key of its own")]
    TooLarge,
    #[error("the body is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("expected one object with a method")]
    NoMethod,
    #[error("there is no method {0}: only eth_accounts, eth_sign and eth_signTypedData")]
    Method(String),
    #[error("wrong parameters: expected {0}")]
    Parameters(&'static str),
    #[error("no transaction is signed here: give each official node a publisher key of its own")]
    Transaction,
    #[error(transparent)]
    TypedData(#[from] TypedDataError),
    #[error(transparent)]
    NotSigned(#[from] NotSigned),
}

impl CallError {
    /// Of JSON-RPC 2.0.
    pub(super) const fn code(&self) -> i32 {
        match self {
            Self::Json(_) => -32700,
            Self::TooLarge | Self::NoMethod => -32600,
            Self::Method(_) => -32601,
            Self::Parameters(_) | Self::TypedData(_) => -32602,
            Self::Transaction | Self::NotSigned(_) => -32000,
        }
    }

    /// For status and metrics.
    pub(super) const fn reason(&self) -> &'static str {
        let Self::NotSigned(not_signed) = self else { return "call" };
        match not_signed {
            NotSigned::Unavailable(_) | NotSigned::DropIn(_) | NotSigned::Log(_) => "unavailable",
            NotSigned::NoDuty(_) | NotSigned::OtherDuty(_) => "no_duty",
            NotSigned::NoKey(_) | NotSigned::Keystore(_) => "keystore",
            NotSigned::Withdrawn(_) => "closed",
            NotSigned::Refused(refusal) => refusal.reason,
        }
    }
}

/// The id that the answer repeats, and the call.
pub(super) fn read(body: &[u8]) -> (Value, Result<Call, CallError>) {
    match serde_json::from_slice::<Value>(body) {
        Ok(request) => {
            (request.get("id").filter(|id| id.is_number() || id.is_string()).cloned().unwrap_or_default(), call(&request))
        }
        Err(error) => (Value::Null, Err(error.into())),
    }
}

fn call(request: &Value) -> Result<Call, CallError> {
    let pair = match request["params"].as_array().map(Vec::as_slice) {
        Some([Value::String(address), Value::String(second)]) => address.parse().ok().zip(Some(second)),
        Some(_) | None => None,
    };
    match request["method"].as_str().ok_or(CallError::NoMethod)? {
        "eth_accounts" => Ok(Call::Accounts),
        "eth_sign" => pair
            .and_then(|(address, hash)| Some(Call::Sign(address, hash.parse().ok()?)))
            .ok_or(CallError::Parameters("an address and a hash of 32 bytes")),
        "eth_signTypedData" => pair
            .map(|(address, text)| Call::SignTypedData(address, text.clone()))
            .ok_or(CallError::Parameters("an address and typed data as a string")),
        "eth_signTransaction" => Err(CallError::Transaction),
        other => Err(CallError::Method(excerpt(other))),
    }
}
