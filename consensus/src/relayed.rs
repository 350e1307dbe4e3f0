//! What a replica has the leader do for an official node, which may ask any of them.

use ollin_guard::Duty;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::chain::Position;
use crate::holder::{Hold, HoldRefusal, Token};

/// Requests that may wait, and as many that are at work.
pub(crate) const QUEUE: usize = 1024;

/// Each may be repeated: that is how a change of leader is waited out. The position of a variant is part of the frames' format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Relayed {
    /// Nothing: the asker wants to know how far the log has come.
    Position,
    Hold(Hold),
    GiveBack {
        duty: Duty,
        token: Token,
    },
    /// Of a node's update.
    Update {
        duty: Duty,
        root: SigningRoot,
        signature: Signature,
    },
    /// Of the operator's remote signer (safety rule R18).
    Signature {
        duty: Duty,
        root: SigningRoot,
        signature: Signature,
    },
}

/// The leader's answer. It is a hint: whoever asked acts on its own state, once that has come as far (safety rule R3).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// What the leader had applied when it answered.
    pub(crate) applied: Position,
    /// Of a hold.
    pub(crate) refusal: Option<HoldRefusal>,
}

/// A request with the place for its answer. Dropped, its outcome is unknown.
pub(crate) type Errand = (Relayed, oneshot::Sender<Receipt>);

impl Relayed {
    /// Whether a signature in it is the attester's: what is recorded is never replaced.
    pub(crate) fn is_verified(&self) -> bool {
        let (Self::Update { duty, root, signature } | Self::Signature { duty, root, signature }) = self else { return true };
        recover(root, signature).is_ok_and(|signer| signer == duty.attester)
    }

    /// Hands it to this process as leader. `None` if the outcome is unknown.
    pub(crate) async fn hand_to(self, errands: &mpsc::Sender<Errand>) -> Option<Receipt> {
        let (answer, answered) = oneshot::channel();
        errands.try_send((self, answer)).ok()?;
        answered.await.ok()
    }
}
