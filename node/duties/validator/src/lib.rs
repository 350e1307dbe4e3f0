//! Performs the attester's duty: validates other proposers' checkpoints by executing them, and attests the valid ones.
//!
//! The [`Validator`] runs on every full replica, whether or not our attesters are on the committee. It takes another proposer's
//! slot through these steps:
//!
//! 1. Gossip puts the proposer's blocks on the board, its store of recently accepted messages.
//! 2. The `check` module validates each block as far as possible without executing it.
//! 3. The `reexecutor` module fetches the block's transactions, executes the block once its parent is available, and makes it
//!    visible to wallets.
//! 4. When the checkpoint arrives, it is compared with the result of the execution.
//! 5. If they match, the leader's [`AttestationSigner`] claims the attestations of all our committee members in the signing log,
//!    signs them and releases them to gossip.
//!
//! Followers run steps 1 to 4 too, so after a failover the new leader only has to do what is left. A slot that ends without our
//! attestation is reported as [`UnattestedSlot`]. The sequencer also uses the [`AttestationSigner`] for our own checkpoints.

mod attester;
mod check;
mod miss_cause;
mod reexecutor;
mod validator;

pub use attester::{AttestError, AttestationSigner};
pub use miss_cause::{AttestationMissCause, UnattestedSlot};
pub use validator::Validator;
