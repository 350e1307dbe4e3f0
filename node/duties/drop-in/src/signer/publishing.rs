//! Serves the signer calls that concern an official node's publishers and its funding account (safety rule R35).

use std::time::Duration;

use alloy_primitives::{Address, Bytes};
use ollin_keystore::{NodeTransaction, NodeTransactionError, TransactionContext};

use super::body::CallScope;
use super::call::SignerCallError;
use super::http::Caller;
use crate::secrets::Login;
use crate::signing_service::{SignRequestError, SigningService};

/// Returns the accounts for which this replica signs transactions.
pub(super) fn senders(service: &SigningService) -> impl Iterator<Item = Address> {
    service.parts.keystore.iter().flat_map(|keystore| keystore.node_senders(&service.log))
}

/// Signs a transaction, and returns it encoded and without blobs.
pub(super) async fn sign(
    service: &SigningService,
    caller: &Caller,
    transaction: &NodeTransaction,
) -> Result<Bytes, SignerCallError> {
    if caller.scope != CallScope::MessagesAndTransactions {
        return Err(SignerCallError::TransactionWithToken);
    }
    caller.keys.require(transaction.from).map_err(SignerCallError::Sender)?;
    // A replica without a leader may not know that the sender has become an attester.
    service.claims.can_finish().map_err(SignRequestError::from)?;
    let (from, nonce) = (transaction.from, transaction.nonce);
    let keystore = service.parts.keystore.as_ref().ok_or(NodeTransactionError::UnknownSender(from))?;
    // L1 is not asked about an account that the keystore will refuse, so a caller cannot make this replica track any address.
    let (context, caught_up) = if senders(service).any(|sender| sender == from) {
        service.transaction_context(transaction, caller.login.as_ref().map(Login::holder_name).as_ref()).await
    } else {
        (TransactionContext::default(), Ok(()))
    };
    let login = super::message::requester(caller).name;
    let signed = keystore.sign_for_node((transaction, &context), &login, &service.log, &service.parts.spending).await;
    if let Err(NodeTransactionError::Spending(_)) = signed {
        // A refusal costs the node its transaction, so it must not rest on a state that may lack the node's duty, or on a wrong clock.
        caught_up.map_err(SignRequestError::from)?;
        service.claims.require_confirmed_time().map_err(SignRequestError::from)?;
    }
    let signed = signed?;
    caller.login.iter().for_each(Login::mark_transaction_signed);
    metrics::counter!("ollin_official_transactions_total").increment(1);
    tracing::info!(node = caller.name, %from, nonce, "signed an L1 transaction for an official node");
    Ok(signed)
}

/// Records a refused transaction, so that every replica can name it as the cause of a missed slot.
pub(super) fn record_refusal(service: &SigningService, caller: &Caller, error: &SignerCallError) {
    let Some(now) = (service.claims.context.current_time)() else { return };
    let (login, l1_slot) =
        (caller.login.as_ref().map(Login::holder_name), service.claims.context.schedule.ethereum_slot_duration);
    service.activity.events.lock().record_refused_transaction(login, &error.to_string(), now, Duration::from_secs(l1_slot));
}
