//! The move to a cluster.

pub(crate) mod nodes;
