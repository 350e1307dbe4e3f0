//! The two ports of official nodes.
