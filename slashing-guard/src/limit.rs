//! Size limits for the guard's state and commands. Every replica must get the same result from a command, and the limits affect
//! that result, so changing a limit requires a new version.

/// The minimum distance in slots between the watermark and the highest bound slot (safety rule R19).
///
/// The watermark follows L1's finality, so this distance preserves recent records even if an L1 endpoint reports a finalized slot
/// that is far too high. 64 slots are two mainnet epochs, or 77 minutes, which is far more than the one slot of look-ahead that a
/// claim may have.
pub const KEEP_SLOTS: u64 = 64;

/// The number of most recent slots whose payloads are kept, whatever L1 reports as final. It covers the highest bound slot and
/// the slot before.
pub const KEEP_PAYLOAD_SLOTS: u64 = 2;

/// The maximum number of unreleased attesters in a cluster. `GuardCommand::AddAttester` counts released attesters too.
pub const MAX_ATTESTERS: usize = 4_096;

/// The maximum number of attesters in a cluster, including released attesters.
pub const MAX_KNOWN_ATTESTERS: usize = 65_536;

/// The maximum number of claims that one `GuardCommand::Claim` may batch. A command with more is rejected as a whole.
pub const MAX_CLAIMS: usize = 64;

/// The maximum number of duties in one claim. A claim has several duties when several attesters sign the same root.
pub const MAX_CLAIM_DUTIES: usize = 1_024;

/// The maximum size of one claim's payload. The guard rejects the whole command if a payload is larger.
pub const MAX_PAYLOAD_BYTES: usize = 1 << 20;

/// The maximum length of the reason that an operator gives for unfreezing an attester, in bytes.
pub const MAX_REASON_BYTES: usize = 256;

/// The maximum total size of the payloads of all claims in one command. The guard rejects the whole command if they are larger.
pub const MAX_COMMAND_PAYLOAD_BYTES: usize = 4 << 20;

/// The maximum number of duties in an import. They must all fit in one log command.
pub const MAX_IMPORTED_DUTIES: usize = 100_000;

/// The maximum number of bound duties that the guard stores above the watermark, including imported duties.
pub const MAX_LIVE_DUTIES: usize = 1 << 20;
