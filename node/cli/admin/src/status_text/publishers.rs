//! Formats the publishers' part of `ollin status --verbose`.

use ollin_schema::view::{ClusterStatus, NativePublisher, PendingTransaction, PublisherRefusal};
use ollin_stake::display::date;

use super::builder::StatusTextBuilder;

/// Appends each native publisher's nonce and pending transaction, and then the last refusals.
pub(super) fn append_transactions(text: &mut StatusTextBuilder, status: &ClusterStatus) {
    let rows = Vec::from_iter(status.native_publishers.iter().map(transaction_row));
    text.table("publishers' transactions", &["address", "nonce", "pending", "hash"], &rows);
    let refusals = Vec::from_iter(status.native_publishers.iter().filter_map(refusal_row));
    text.table("last refusals by L1", &["address", "time", "replica", "slot", "nonce", "message"], &refusals);
}

fn transaction_row(NativePublisher { address, nonce, pending, .. }: &NativePublisher) -> Vec<String> {
    let describe = |PendingTransaction { content, slot, attempt, .. }: &PendingTransaction| {
        format!("{} of slot {slot}, attempt {attempt}", content.as_str())
    };
    vec![
        address.to_string(),
        nonce.map_or("-".to_owned(), |nonce| nonce.to_string()),
        pending.as_ref().map_or("none".to_owned(), describe),
        pending.as_ref().and_then(|pending| pending.hash).map(|hash| hash.to_string()).unwrap_or_default(),
    ]
}

fn refusal_row(publisher: &NativePublisher) -> Option<Vec<String>> {
    let PublisherRefusal { replica, slot, nonce, at_ms, message } = publisher.last_refusal.as_ref()?;
    Some(vec![
        publisher.address.to_string(),
        date(at_ms / 1000),
        replica.to_string(),
        slot.to_string(),
        nonce.to_string(),
        message.as_deref().unwrap_or("needs the admin key").to_owned(),
    ])
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};
    use ollin_protocol::units::{ReplicaId, Slot};
    use ollin_schema::view::PendingContent;

    use super::*;

    #[test]
    fn a_publisher_shows_its_pending_transaction_and_an_endpoints_message_only_as_text() {
        let (slot, hash) = (Slot::new(9), B256::repeat_byte(5));
        let pending = PendingTransaction {
            slot,
            attempt: 1,
            content: PendingContent::Checkpoint,
            hash: Some(hash),
            max_fee_per_gas_wei: 2,
            max_fee_per_blob_gas_wei: 2,
        };
        let message = Some("no \u{1b}[2Jblobs".to_owned());
        let last_refusal = Some(PublisherRefusal { replica: ReplicaId::new(2), slot, nonce: 31, at_ms: 0, message });
        let publisher = NativePublisher { address: Address::ZERO, nonce: Some(31), pending: Some(pending), last_refusal };
        let mut text = StatusTextBuilder::default();
        append_transactions(&mut text, &ClusterStatus { native_publishers: vec![publisher], ..ClusterStatus::default() });
        let text = text.0;
        assert!(text.contains(&format!("  31     checkpoint of slot 9, attempt 1  {hash}\n")), "{text}");
        assert!(text.ends_with("1970-01-01T00:00:00Z  2        9     31     no \u{fffd}[2Jblobs\n"), "{text}");
    }
}
