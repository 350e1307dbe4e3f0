//! The attester's duty: from another proposer's blocks on the board to our attestation in the outlet.
//!
//! The [`Validator`] runs on every full replica, whether or not it is in the committee. For each slot of another proposer, its *repeater*
//! fetches the transactions of each block, executes the block as soon as its parent is there, and shows it to wallets. When the
//! checkpoint comes out as proposed, the leader claims the attestations of all our committee members in the signing log, signs them and
//! releases them. A follower has come to the same result, so after a failover it does what is left.
//!
//! The [`Attester`] claims and signs. The sequencer uses it for our own checkpoints too.

mod attester;
mod check;
mod obstacle;
mod repeater;
mod validator;

pub use attester::{AttestError, Attester};
pub use obstacle::{Obstacle, Unattested};
pub use validator::Validator;
