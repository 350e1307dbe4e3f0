//! The move of official nodes to a cluster, and their way back.

pub(crate) mod back;
pub(crate) mod forward;
