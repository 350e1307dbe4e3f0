//! The switch that halts a replica permanently. A halted replica grants nothing and refuses requests from other replicas.

use std::sync::Arc;

use tokio::sync::watch;

/// A shared handle for halting the replica and for reading why it halted. Only the first reason is kept.
#[derive(Clone, Debug)]
pub(crate) struct HaltSwitch {
    reason: Arc<watch::Sender<Option<String>>>,
}

impl HaltSwitch {
    pub(crate) fn new() -> Self {
        Self { reason: Arc::new(watch::Sender::new(None)) }
    }

    /// Halts the replica permanently, and logs `reason` unless the replica was already halted.
    pub(crate) fn halt(&self, reason: String) {
        if self.set(&reason) {
            tracing::error!(reason, "replica halted: it grants nothing from here on");
        }
    }

    /// Halts the replica because an operator has removed it or has yet to add it, which is no error.
    pub(crate) fn halt_as_no_member(&self, reason: &str) {
        if self.set(reason) {
            tracing::info!(reason, "this replica is no member, and grants nothing");
        }
    }

    /// Keeps `reason`, and returns true, unless the replica has halted already.
    fn set(&self, reason: &str) -> bool {
        self.reason.send_if_modified(|current| {
            let first = current.is_none();
            current.get_or_insert_with(|| reason.to_owned());
            first
        })
    }

    /// Halts the replica because its local anchor file can be neither updated nor removed.
    pub(crate) fn halt_on_anchor_error(&self, error: &std::io::Error) {
        self.halt(format!(
            "the local anchor can neither be written nor removed: {error}. See that its directory (OLLIN_ANCHOR_DIRECTORY) has room and can \
             be written, and start the replica again"
        ));
    }

    /// Returns the reason why the replica halted, or `None` if it has not halted.
    pub(crate) fn reason(&self) -> Option<String> {
        self.reason.borrow().clone()
    }

    pub(crate) fn is_halted(&self) -> bool {
        self.reason.borrow().is_some()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<String>> {
        self.reason.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_halt_switch_keeps_the_first_reason_when_halted_twice() {
        let halt = HaltSwitch::new();
        assert!(!halt.is_halted());
        halt.halt("first".to_owned());
        halt.halt("second".to_owned());
        assert_eq!(halt.reason().as_deref(), Some("first"));
    }
}
