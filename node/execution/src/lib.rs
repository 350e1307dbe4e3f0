//! From transactions and a fork of the world state to the effects of a block. Synchronous, and without IO of its own.
//!
//! - [`validate`]: the official validators that read state. They run at admission, and again before each transaction of a block.
//! - [`Block`]: takes one transaction after the other. The same code builds and repeats, so that what one replica builds no other refuses.
//!
//! Transactions with public calls are refused: there is no AVM here. Left to others: the validators of form, proofs, which transactions
//! to try and for how long, headers and blobs.

mod block;
mod invalid;
mod private;
mod validation;

pub use block::{Block, Left, MAX_TRANSACTIONS};
pub use invalid::{Invalid, Reasons};
pub use private::private_effect;
pub use validation::{Conditions, validate};
