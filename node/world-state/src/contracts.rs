//! The part of the state that no tree holds: the trees know of a published contract only its nullifier.

use std::fmt::Debug;

use ollin_protocol::field::Fr;
use ollin_protocol::tx::{ContractClass, ContractInstance};

use crate::error::ReadError;

/// The classes and instances that transactions have published, kept by whoever keeps the blocks.
pub trait Contracts: Debug + Send + Sync {
    /// The instance at an address.
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, ReadError>;

    /// A class with its code.
    fn class(&self, id: Fr) -> Result<Option<ContractClass>, ReadError>;

    /// Whether there is such a class, without the cost of checking its code against its id.
    fn has_class(&self, id: Fr) -> Result<bool, ReadError>;
}
