//! The small types that all other parts of the crate share: identities, roles, hashes, versions and checksummed values.

pub(crate) mod chain;
pub(crate) mod checksummed;
pub(crate) mod error_chain;
pub(crate) mod halt;
pub(crate) mod incarnation;
pub(crate) mod release_info;
pub(crate) mod retired;
pub(crate) mod role;
pub(crate) mod rules;
pub(crate) mod sample;
pub(crate) mod seen_signature;
