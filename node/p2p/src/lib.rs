//! The p2p network.
