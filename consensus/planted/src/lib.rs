//! Switches for planted faults. Each fault disables one rule, so that the bug museum (`chaos museum`) can show which test catches
//! the resulting bug.
//!
//! A fault takes effect as follows:
//!
//! 1. The museum runs a build with the cargo feature `planted`, and sets `$OLLIN_PLANTED` to the name of one [`Fault`].
//! 2. The code that enforces a rule calls [`planted`] with that rule's fault.
//! 3. The call returns true for the named fault only, so the code skips that rule, and a test is expected to fail.
//!
//! No release enables the feature. Without it, [`planted`] is `false` at compile time and the switches are optimized away.
//!
//! `ollin-guard` has no switches. Its faults are patches, in `chaos/patches`.

/// Declares the `Fault` enum from a list of descriptions, variants and names. Each description is a one-line doc comment, which
/// is also printed at run time and must match its row in `MUSEUM.md`.
macro_rules! faults {
    ($(#[doc = $what:literal] $variant:ident = $name:literal,)*) => {
        /// A deliberate bug that disables one rule. Each variant's comment describes the wrong behaviour.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Fault {
            $(#[doc = $what] $variant,)*
        }

        impl Fault {
            /// The list of all faults.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name that selects this fault in `$OLLIN_PLANTED`.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns a description of the wrong behaviour that this fault causes.
            pub const fn what(self) -> &'static str {
                match self { $(Self::$variant => $what.trim_ascii(),)* }
            }
        }
    };
}

faults! {

    /// a restarted process leads on by the vote on its disk, without an election
    LeaderByMemory = "leader-by-memory",
    /// a leader acts before what was committed before its term is applied
    ActsBeforeBarrier = "acts-before-barrier",
    /// replicas do not compare the contents of their logs
    ContentsNotCompared = "contents-not-compared",
    /// a replica goes on although most others hold another history
    OutvotedHistoryKept = "outvoted-history-kept",
    /// the log of a replica that was given up may be the latest one when it comes back
    UnheardLogOutlives = "unheard-log-outlives",
    /// what a leader's log lacks is taken from who has applied it
    AppliedEntryTaken = "applied-entry-taken",
    /// what the history of a replica held that the others contradict is granted anew
    DissentWithoutClosing = "dissent-without-closing",
    /// a stored entry is read without verifying its hash
    EntryUnverified = "entry-unverified",
    /// a log whose entries do not continue each other is opened
    ChainBreakUnnoticed = "chain-break-unnoticed",
    /// an entry is applied to a state that another history led to
    AppliedOnOtherHistory = "applied-on-other-history",
    /// an entry is applied a second time
    AppliedTwice = "applied-twice",
    /// a command that this version does not know is passed over
    UnknownCommandSkipped = "unknown-command-skipped",
    /// rules of a version that this program does not support are taken for its own
    UnknownVersionApplied = "unknown-version-applied",
    /// the version of the rules is raised as soon as the leader supports it
    UpgradeOfSome = "upgrade-of-some",
    /// a snapshot of another history is installed
    SnapshotOfOtherHistory = "snapshot-of-other-history",
    /// stored values are read whatever their checksum says
    SealUnchecked = "seal-unchecked",
    /// entries are acknowledged without a sync
    SyncSkipped = "sync-skipped",
    /// a vote is given without a sync
    VoteNotSynced = "vote-not-synced",
    /// a failed sync counts as done
    FailedSyncIgnored = "failed-sync-ignored",
    /// RocksDB opens a damaged write-ahead log up to the damage
    PointInTimeWal = "point-in-time-wal",

    /// a waiter takes whatever is applied at its index for its answer
    WaiterByIndex = "waiter-by-index",
    /// claims are admitted for any slot of the future
    ClaimTooEarly = "claim-too-early",
    /// a replica that does not act permits recorded attempts to be sent
    AttemptByFollower = "attempt-by-follower",

    /// a started process takes part at once
    NoRollCall = "no-roll-call",
    /// the roll call is content with a quorum
    RollCallOfQuorum = "roll-call-of-quorum",
    /// a process that takes part again may vote in the term that it heard of
    TermNotRaised = "term-not-raised",
    /// the highest entry that was heard of is not awaited
    EntryNotAwaited = "entry-not-awaited",
    /// an entry that only a learner holds is awaited
    LearnerAwaited = "learner-awaited",
    /// who calls the roll is told of the membership that was applied, not of the one in the log
    AppliedMembershipTold = "applied-membership-told",
    /// a replica that is behind what it heard of votes for a shorter log
    ShortLogVotedFor = "short-log-voted-for",
    /// a replica campaigns although its log is behind what it heard of
    CampaignWhileBehind = "campaign-while-behind",
    /// a recovering process votes and acknowledges
    AnswersWhileRecovering = "answers-while-recovering",
    /// votes and acknowledgements of a process that says that it takes no part count
    RecoveringCounted = "recovering-counted",
    /// the anchor is written while something is owed after a roll call
    AnchorWhileOwed = "anchor-while-owed",
    /// a store that is older than its anchor is taken for the one that was left
    RollbackBelieved = "rollback-believed",
    /// a store that holds what the anchor says is taken for the one that was left, whoever had it last
    ExchangeBelieved = "exchange-believed",
    /// others know of a later process than the store does, and it is used all the same
    LastProcessIgnored = "last-process-ignored",
    /// a log that no voter has ever heard of goes on like any other
    StrangeLogBelieved = "strange-log-believed",
    /// voters without a log vouch for one
    UnusedVoterBelieved = "unused-voter-believed",
    /// an anchor proves continuity across a restart of the machine
    AnchorOfEarlierBoot = "anchor-of-earlier-boot",
    /// what others have seen of a replica's promises is ignored
    HeardPromiseIgnored = "heard-promise-ignored",
    /// an emptied store counts as one that was never used
    WipedIsFresh = "wiped-is-fresh",
    /// a Raft id is given a second time
    IdGivenTwice = "id-given-twice",
    /// a second store takes a Raft id
    IdTakenTwice = "id-taken-twice",

    /// several gaps in memory at once are no reason to close slots
    NoDoubt = "no-doubt",
    /// whom an operator excused leaves no doubt
    ExcusedWithoutDoubt = "excused-without-doubt",
    /// demands for a closing are taken for settled
    DemandsForgotten = "demands-forgotten",
    /// frames do not carry the demands for a closing
    DoubtNotSent = "doubt-not-sent",
    /// demands for a closing in others' frames are not taken over
    DoubtNotAdopted = "doubt-not-adopted",
    /// a replica that knows of a demand calls its own memory whole
    DoubtHidden = "doubt-hidden",
    /// a claim that was under way when a closing was demanded is granted
    GrantBeforeClosing = "grant-before-closing",
    /// slots are closed by a clock that was last read long ago
    ClosesByOldClock = "closes-by-old-clock",
    /// a closing leaves out what other replicas' clocks admitted
    ClosesTooLow = "closes-too-low",
    /// a cluster is created with floor 0
    CreationWithoutFloor = "creation-without-floor",
    /// a cluster is created without listening for its keys
    CreationUnlistened = "creation-unlistened",
    /// a cluster is created although a replica does not answer
    CreationOfSome = "creation-of-some",
    /// a cluster that was made from a survivor takes its memory for whole
    RecoveredWithoutClosing = "recovered-without-closing",
    /// a survivor goes on although a quorum of its cluster answers
    RecoveredBesideQuorum = "recovered-beside-quorum",
    /// that its cluster was retired does not stop a replica
    RetiredIgnored = "retired-ignored",
    /// a new floor leaves out the slot that another replica's clock may have been in
    FloorWithoutMargin = "floor-without-margin",
    /// clock and L1 may differ by any time
    ClockAgainstL1 = "clock-against-l1",

    /// a second process under one id is served while the first lives
    SecondProcessServed = "second-process-served",
    /// nobody is dialled back
    NoDialBack = "no-dial-back",
    /// only candidates are dialled back, not leaders
    DialBackOfVotesOnly = "dial-back-of-votes-only",
    /// a process that was paused is believed after another one has taken its place
    PausedProcessServed = "paused-process-served",
    /// a process that was recovering takes part before the others know of it
    PartNotAnnounced = "part-not-announced",
    /// a restarted process does not know any more who has taken whose place
    SuccessionForgotten = "succession-forgotten",
    /// whoever calls the roll is not told who has taken whose place
    SuccessionNotTold = "succession-not-told",
    /// a copy of a data directory is not told from the original
    CopyUnnoticed = "copy-unnoticed",
    /// the store of another replica or cluster is opened
    StoreOfOther = "store-of-other",
    /// two processes may use one data directory
    DirectoryShared = "directory-shared",
    /// a witness that is elected acts
    WitnessActs = "witness-acts",
    /// witnesses may be a majority
    WitnessMajority = "witness-majority",
    /// a change of the members begins before the last one is committed
    TwoChangesAtOnce = "two-changes-at-once",
    /// a learner that lags becomes a voter
    LaggingPromoted = "lagging-promoted",
    /// a frame is served whatever certificate its sender shows
    StrangerServed = "stranger-served",
    /// a frame for another cluster is served
    OtherClusterServed = "other-cluster-served",
    /// a witness may change the members, the rules and the leadership
    WitnessOrders = "witness-orders",
    /// any certificate of the CA is spoken to
    CertificateNotPinned = "certificate-not-pinned",
    /// an append with a hole in its entries is served
    HoleServed = "hole-served",
    /// a root is shown before its slot is over
    RootShownEarly = "root-shown-early",

    /// an old bundle of ours in a new call on L1 counts as evidence
    OldBundleAsEvidence = "old-bundle-as-evidence",
    /// a vote with our signature on L1 does not count as evidence
    VotesOverlooked = "votes-overlooked",

    /// an attempt need not outbid one that was recorded and never sent
    AttemptBelowUnsent = "attempt-below-unsent",
    /// an attempt is recorded for a slot before that of an earlier one
    PastSlotAttempt = "past-slot-attempt",
    /// a nonce that held blobs is replaced by a transaction without
    BlobsDropped = "blobs-dropped",
    /// any nonce that L1 shows is used
    NonceFromL1 = "nonce-from-l1",
    /// a foreign transaction at our nonce changes nothing
    ForeignSpendIgnored = "foreign-spend-ignored",
    /// what one L1 endpoint does not show is gone
    OneEndpointBelieved = "one-endpoint-believed",
    /// an attempt that was mined is forgotten before it is final
    OutcomeTakenAsFinal = "outcome-taken-as-final",
    /// what L1 calls final is forgotten at once
    FinalForgotten = "final-forgotten",
    /// a bundle is recorded that no claim has bound
    UnboundBundle = "unbound-bundle",
    /// a transaction is sent after its slot
    PastSlotSent = "past-slot-sent",
    /// an attempt of an earlier slot is sent again
    OldAttemptResent = "old-attempt-resent",
    /// the next attempt's fees need not be twice the last one's
    FeesNotDoubled = "fees-not-doubled",
    /// a cancellation of blobs holds none
    CancellationWithoutBlob = "cancellation-without-blob",
    /// a transaction may go to any contract
    AnyTarget = "any-target",
    /// another bundle than the recorded one is signed for L1
    OtherBundleSent = "other-bundle-sent",
    /// a signature leaves although its line could not be recorded
    OutletUnrecorded = "outlet-unrecorded",
    /// a signature of a key on this host is used that recovers to another address
    SignerUnchecked = "signer-unchecked",
    /// a signature that recovers to another address than the attester's is recorded as its own
    OtherSignerRecorded = "other-signer-recorded",
    /// a later signature of a signer that varies takes the place of the recorded one
    LaterSignatureWins = "later-signature-wins",
    /// a signature of a signer that varies leaves before the own state holds it
    SignatureUnrecorded = "signature-unrecorded",
    /// a remote signer is waited for without end
    SignerWithoutDeadline = "signer-without-deadline",
    /// a vote for another chain or rollup is signed
    VoteOfOtherChain = "vote-of-other-chain",

    /// a member's address is moved to a second process while the first one still answers
    MovedToCopy = "moved-to-copy",
    /// a checkpoint is claimed before another replica has executed it
    ReadyNotAwaited = "ready-not-awaited",
    /// a replica that comes to another checkpoint counts as ready
    AnyReadyCounts = "any-ready-counts",
    /// a claimed checkpoint is sent without executing it again
    ResumeWithoutReexecution = "resume-without-reexecution",
    /// what the log binds is not adopted
    ConflictWithoutAdoption = "conflict-without-adoption",
    /// after an unknown outcome another payload is built
    DraftForgotten = "draft-forgotten",
    /// attestations are bundled without recovering their signers
    BundleUnchecked = "bundle-unchecked",
    /// a duty that its holder has given back may be signed under another root
    ReleasedRootForgotten = "released-root-forgotten",
    /// a duty is taken from its holder by one that does not name the holder's token
    TakeOverUnnamed = "take-over-unnamed",
    /// one message hash is bound under two duties of an attester
    HashUnderTwoDuties = "hash-under-two-duties",
    /// an `eth_sign` that no claim backs is signed for nodes of 4.x
    UnboundSignIn4 = "unbound-sign-in-4",
    /// an official node's update is taken without recovering who has signed
    UpdateUnchecked = "update-unchecked",
    /// floors and closings do not reach the slot that official nodes build ahead
    FloorWithoutLead = "floor-without-lead",
    /// a block of 5/6 is given to a second node when its holder is silent
    BlockTakenOver = "block-taken-over",
    /// later blocks and the checkpoint of 5/6 go to a node that does not hold block 0
    SecondBuilder = "second-builder",
    /// a new block of 5/6 is bound after its slot's checkpoint
    BlockAfterCheckpoint = "block-after-checkpoint",
    /// a companion asks further replicas after one has given a final refusal
    AsksOnAfterRefusal = "asks-on-after-refusal",
    /// a companion answers `UPDATE 0` when no replica has answered
    UpdateMadeUp = "update-made-up",
    /// a companion uses a connection again that still owes an answer
    LateAnswerReused = "late-answer-reused",
    /// a signature over another root than the bound one may be gossiped
    UnboundRootGossiped = "unbound-root-gossiped",
    /// our messages are gossiped as soon as they are signed, before peers accept their slot
    GossipTooEarly = "gossip-too-early",
    /// a stranger's checkpoint is attested without executing its blocks
    AttestedUnexecuted = "attested-unexecuted",
    /// two messages with one archive root count as the same, whatever else they sign
    EquivocationByArchive = "equivocation-by-archive",
}

/// Returns false, because no fault can be planted without the `planted` feature.
#[cfg(not(feature = "planted"))]
pub const fn planted(_fault: Fault) -> bool {
    false
}

/// Checks whether `fault` is planted in this process.
///
/// # Panics
/// If `$OLLIN_PLANTED` names no known fault. A run with a misspelled name would prove nothing.
#[cfg(feature = "planted")]
pub fn planted(fault: Fault) -> bool {
    environment::planted() == Some(fault)
}

#[cfg(feature = "planted")]
mod environment {
    use std::sync::OnceLock;

    use super::Fault;

    /// Returns the fault named by `$OLLIN_PLANTED`. The variable is read only once, because the fault never changes within a
    /// process.
    pub(super) fn planted() -> Option<Fault> {
        static PLANTED: OnceLock<Option<Fault>> = OnceLock::new();
        *PLANTED.get_or_init(|| {
            let name = std::env::var_os("OLLIN_PLANTED").filter(|name| !name.is_empty())?;
            let fault = Fault::ALL.iter().find(|fault| fault.name() == name);
            assert!(fault.is_some(), "OLLIN_PLANTED is {name:?}, and no fault has that name");
            let fault = *fault?;
            eprintln!("a fault is planted in this process ({}): {}", fault.name(), fault.what());
            Some(fault)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Fault;

    #[test]
    fn no_two_faults_share_a_name() {
        let names: BTreeSet<_> = Fault::ALL.iter().map(|fault| fault.name()).collect();
        assert_eq!(names.len(), Fault::ALL.len());
    }
}
