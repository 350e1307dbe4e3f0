//! The journal of duties, for their operator: what is bound, what was missed and why, and the audit on disk. Nothing here decides what
//! may be signed.

pub mod audit_file;
pub mod list;
pub mod missed;
