//! Parses the JSON-RPC calls that an official node sends to its remote signer.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/signer.ts`.

use alloy_primitives::{Address, B256};
use bytes::Bytes;
use ollin_keystore::{NodeTransaction, NodeTransactionError, SpendingRefusal};
use serde_json::{Value, json};

use super::transaction::{self, TransactionFieldError};
use super::typed_data::TypedDataError;
use crate::activity::excerpt;
use crate::client_kind::ClientKind;
use crate::login_keys::KeyRefusal;
use crate::signing_service::SignRequestError;

/// The maximum size of any call but `eth_signTransaction`.
pub(super) const MAX_BODY_BYTES: usize = 64 << 10;
/// The advice for a node that asks a replica for a transaction with only the token, which the node writes to its log.
const NEEDS_SECRET: &str = "a transaction needs the node's secret, and the URL has only its token: sign through the companion";
/// The JSON-RPC error code that signals to a companion that this replica is unavailable, so that it may try another replica.
pub(crate) const ASK_ELSEWHERE: i32 = -32002;
/// The `data` of a JSON-RPC error that tells a companion to pass a refusal on only if no other replica signs.
pub(crate) const LOCAL_REFUSAL: &str = "account_missing";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum SignerCall {
    Accounts,
    /// A companion's health probe, which is `eth_accounts` without the need for the list.
    Probe,
    Sign(Address, B256),
    SignTypedData(Address, String),
    SignTransaction(Box<NodeTransaction>),
}

/// An error from parsing or executing a call at the signer port.
#[derive(Debug, thiserror::Error)]
pub(super) enum SignerCallError {
    #[error("the body is over 64 KiB, and is not a call of eth_signTransaction of at most 4 MiB")]
    TooLarge,
    #[error("the body is over 64 KiB, which only a transaction may be; {NEEDS_SECRET}")]
    TooLargeForToken,
    #[error("the body has not arrived completely")]
    Incomplete,
    #[error(transparent)]
    Encoding(#[from] ollin_http::DecodeError),
    #[error("the body is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("expected one object with a method")]
    NoMethod,
    #[error("there is no method {0}: only eth_accounts, eth_sign, eth_signTypedData and eth_signTransaction")]
    Method(String),
    #[error("wrong parameters: expected {0}")]
    Parameters(&'static str),
    #[error("{NEEDS_SECRET}")]
    TransactionWithToken,
    #[error(transparent)]
    Key(#[from] KeyRefusal),
    /// The login may not use the sender of a transaction.
    #[error(transparent)]
    Sender(KeyRefusal),
    #[error(transparent)]
    TransactionField(#[from] TransactionFieldError),
    #[error(transparent)]
    Transaction(#[from] NodeTransactionError),
    #[error(transparent)]
    TypedData(#[from] TypedDataError),
    #[error(transparent)]
    NotSigned(#[from] SignRequestError),
}

impl SignerCallError {
    /// Returns the body of the JSON-RPC error for the given kind of client.
    pub(super) fn body(&self, id: &Value, client: ClientKind) -> Bytes {
        let mut response = error_response(id, self.code(client), &self.to_string());
        if client == ClientKind::Companion && self.code(client) != ASK_ELSEWHERE && !self.is_final() {
            response["error"]["data"] = LOCAL_REFUSAL.into();
        }
        response.to_string().into()
    }

    /// Checks whether no other replica may be asked after this refusal. Any refusal that is not listed here may rest on this replica's
    /// own files or L1 endpoints.
    ///
    /// Final are malformed requests, the spending caps, the log's verdicts, and refusals by a confirmed time. A replica that lags
    /// behind the log or the time might sign. The log may be what shows that a sender is an attester or a native publisher.
    fn is_final(&self) -> bool {
        use NodeTransactionError::{Attester, NativePublisher, OtherChain, Spending, Target};
        match self {
            Self::TooLarge
            | Self::TooLargeForToken
            | Self::Incomplete
            | Self::Encoding(_)
            | Self::Json(_)
            | Self::NoMethod
            | Self::Method(_)
            | Self::Parameters(_)
            | Self::TransactionWithToken
            | Self::TransactionField(_) => true,
            Self::TypedData(error) => !matches!(error, TypedDataError::VoteContract(_)),
            Self::Transaction(error) => matches!(
                error,
                OtherChain { .. }
                    | Attester(_)
                    | NativePublisher(_)
                    | Target { .. }
                    | Spending(SpendingRefusal::Amount { .. } | SpendingRefusal::Nonces { .. })
            ),
            Self::NotSigned(error) => error.is_verdict(),
            Self::Key(_) | Self::Sender(_) => false,
        }
    }

    /// Returns the JSON-RPC error code for the given kind of client.
    pub(super) fn code(&self, client: ClientKind) -> i32 {
        match self {
            Self::NotSigned(error) if client == ClientKind::Companion && error.is_unavailability() => ASK_ELSEWHERE,
            Self::Transaction(error) if client == ClientKind::Companion && error.is_failure() => ASK_ELSEWHERE,
            Self::Json(_) => -32700,
            Self::TooLarge | Self::TooLargeForToken | Self::Incomplete | Self::Encoding(_) | Self::NoMethod => -32600,
            Self::Method(_) => -32601,
            Self::Parameters(_) | Self::TypedData(_) | Self::TransactionField(_) => -32602,
            Self::TransactionWithToken | Self::Key(_) | Self::Sender(_) | Self::Transaction(_) | Self::NotSigned(_) => -32000,
        }
    }

    pub(super) const fn is_about_transaction(&self) -> bool {
        matches!(
            self,
            Self::Sender(_)
                | Self::Transaction(_)
                | Self::TransactionField(_)
                | Self::TransactionWithToken
                | Self::TooLargeForToken
        )
    }

    /// Returns the short reason code under which the status and the metrics count this error.
    pub(super) const fn reason(&self) -> &'static str {
        if self.is_about_transaction() {
            return "transaction";
        }
        if matches!(self, Self::Key(_)) {
            return KeyRefusal::REASON;
        }
        if matches!(self, Self::TypedData(TypedDataError::Rollup(_))) {
            return "other_rollup";
        }
        let Self::NotSigned(not_signed) = self else { return "call" };
        match not_signed {
            SignRequestError::Unavailable(_) | SignRequestError::DropIn(_) | SignRequestError::Log(_) => "unavailable",
            SignRequestError::NoDuty(_) | SignRequestError::EthSign | SignRequestError::OtherDuty(_) => "no_duty",
            SignRequestError::NoKey(_) | SignRequestError::KeyMissing(_) | SignRequestError::Keystore(_) => "keystore",
            SignRequestError::Withdrawn(_) => "closed",
            SignRequestError::Refused(refusal) => refusal.reason,
        }
    }
}

/// Parses a request body. Returns the JSON-RPC id to echo in the response, and the call.
pub(super) fn read(body: &[u8]) -> (Value, Result<SignerCall, SignerCallError>) {
    let request = serde_json::from_slice::<Value>(body);
    if body.len() > MAX_BODY_BYTES && !request.as_ref().is_ok_and(|request| request["method"] == "eth_signTransaction") {
        return (Value::Null, Err(SignerCallError::TooLarge));
    }
    match request {
        Ok(request) => (id(&request), call(&request)),
        Err(error) => (Value::Null, Err(error.into())),
    }
}

/// Returns the JSON-RPC id of a request body, to echo in the response.
pub(crate) fn call_id(body: &[u8]) -> Value {
    id(&serde_json::from_slice(body).unwrap_or_default())
}

/// Returns the sender and the nonce from the body of a valid call of `eth_signTransaction`.
pub(crate) fn sender_and_nonce(body: &[u8]) -> Option<(Address, u64)> {
    let (_, Ok(SignerCall::SignTransaction(transaction))) = read(body) else { return None };
    Some((transaction.from, transaction.nonce))
}

pub(crate) fn error_body(id: &Value, code: i32, message: &str) -> Bytes {
    error_response(id, code, message).to_string().into()
}

fn error_response(id: &Value, code: i32, message: &str) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "error": {"code": code, "message": message}})
}

fn id(request: &Value) -> Value {
    request
        .get("id")
        .filter(|id| id.is_number() || id.as_str().is_some_and(|id| id.len() <= MAX_BODY_BYTES))
        .cloned()
        .unwrap_or_default()
}

fn call(request: &Value) -> Result<SignerCall, SignerCallError> {
    let pair = match request["params"].as_array().map(Vec::as_slice) {
        Some([Value::String(address), Value::String(second)]) => address.parse().ok().zip(Some(second)),
        Some(_) | None => None,
    };
    match request["method"].as_str().ok_or(SignerCallError::NoMethod)? {
        "eth_accounts" if request["params"][0] == "probe" => Ok(SignerCall::Probe),
        "eth_accounts" => Ok(SignerCall::Accounts),
        "eth_sign" => pair
            .and_then(|(address, hash)| Some(SignerCall::Sign(address, hash.parse().ok()?)))
            .ok_or(SignerCallError::Parameters("an address and a hash of 32 bytes")),
        "eth_signTypedData" => pair
            .map(|(address, text)| SignerCall::SignTypedData(address, text.clone()))
            .ok_or(SignerCallError::Parameters("an address and typed data as a string")),
        "eth_signTransaction" => match request["params"].as_array().map(Vec::as_slice) {
            Some([Value::Object(fields)]) => Ok(SignerCall::SignTransaction(Box::new(transaction::read(fields)?))),
            Some(_) | None => Err(SignerCallError::Parameters("one transaction object")),
        },
        other => Err(SignerCallError::Method(excerpt(other))),
    }
}

#[cfg(test)]
mod tests {
    use ollin_consensus::{Duty, DutyKind, HoldRefusal, LogError, Refusal};
    use ollin_keystore::{SignError, SpendingRefusal};
    use ollin_protocol::units::Slot;

    use super::*;
    use crate::claim_service::ReplicaUnavailable;

    #[test]
    fn only_companions_are_told_to_try_another_replica_and_never_for_a_final_refusal() {
        let (address, slot) = (Address::ZERO, Slot::new(7));
        let duty = Duty { slot, kind: DutyKind::Attestation, attester: address };
        let codes = |error: SignRequestError| {
            let error = SignerCallError::from(error);
            [ClientKind::Direct, ClientKind::Companion].map(|client| error.code(client))
        };
        let unavailable = [
            ReplicaUnavailable::NoLeader.into(),
            SignRequestError::KeyMissing(address),
            SignRequestError::Log(LogError::NotLeader { leader: None }),
            SignRequestError::Log(HoldRefusal::TooEarly { slot, horizon: None }.into()),
            Box::new(SignError::NoAnswer { address, reason: String::new() }).into(),
        ];
        assert_eq!(unavailable.map(codes), [[-32000, ASK_ELSEWHERE]; 5]);
        let verdicts = [
            SignRequestError::Withdrawn(duty),
            SignRequestError::NoDuty(address),
            SignRequestError::NoKey(address),
            SignRequestError::Log(HoldRefusal::from(Refusal::Frozen { attester: address }).into()),
            SignRequestError::Log(HoldRefusal::TooEarly { slot, horizon: Some(slot) }.into()),
        ];
        assert_eq!(verdicts.map(codes), [[-32000; 2]; 5]);
    }

    /// Checks whether a companion is told that the refusal is local. A node that connects directly never is.
    fn is_local(error: impl Into<SignerCallError>) -> bool {
        let error = error.into();
        let data = |client| serde_json::from_slice::<Value>(&error.body(&Value::Null, client)).unwrap()["error"]["data"].take();
        assert_eq!(data(ClientKind::Direct), Value::Null);
        data(ClientKind::Companion) == LOCAL_REFUSAL
    }

    #[test]
    fn a_refusal_that_rests_on_a_replicas_files_or_l1_is_local() {
        let from = Address::ZERO;
        let other_key = || KeyRefusal::OtherKey { login: "node-1".to_owned(), address: from };
        assert!(is_local(other_key()) && is_local(SignerCallError::Sender(other_key())));
        assert!(is_local(SignRequestError::NoKey(from)) && is_local(TypedDataError::VoteContract(from)));
        let transactions = [
            NodeTransactionError::UnknownSender(from),
            NodeTransactionError::Recipient { from, recipient: from },
            NodeTransactionError::Value { from, value_wei: 1 },
            SpendingRefusal::FutureNonce { account: from, nonce: 500, highest: 1 }.into(),
            SpendingRefusal::Tip { account: from, tip_wei: 2, limit_wei: 1 }.into(),
            SpendingRefusal::SecondLargeFee { account: from, wei: 2, limit_wei: 1, unmined: 0 }.into(),
        ];
        assert_eq!(transactions.map(is_local), [true; 6]);
    }

    #[test]
    fn a_verdict_of_the_log_a_malformed_request_and_a_spending_cap_are_final() {
        let account = Address::ZERO;
        let duty = Duty { slot: Slot::new(7), kind: DutyKind::Attestation, attester: account };
        let frozen = SignRequestError::Log(HoldRefusal::from(Refusal::Frozen { attester: account }).into());
        assert_eq!([frozen, SignRequestError::Withdrawn(duty), SignRequestError::NoDuty(account)].map(is_local), [false; 3]);
        assert!(!is_local(SignRequestError::EthSign));
        assert!(!is_local(SignerCallError::NoMethod) && !is_local(TypedDataError::Field("slot")));
        let cap = SpendingRefusal::Amount { account, what: "the fee", setting: "the cap", wei: 2, limit_wei: 1 };
        let nonces = SpendingRefusal::Nonces { account, count: 999 };
        assert!(!is_local(NodeTransactionError::from(cap)) && !is_local(NodeTransactionError::from(nonces)));
        assert!(!is_local(NodeTransactionError::Attester(account)) && !is_local(NodeTransactionError::NativePublisher(account)));
    }
}
