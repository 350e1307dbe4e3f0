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

    /// a restarted leader's store tells Raft that this replica still leads
    LeaderByMemory = "leader-by-memory",
    /// a new leader becomes active before it has applied the entries of earlier terms
    ActsBeforeBarrier = "acts-before-barrier",
    /// replicas do not compare the hash chains of their logs
    ContentsNotCompared = "contents-not-compared",
    /// a replica keeps running although its log differs from the logs of the majority
    OutvotedHistoryKept = "outvoted-history-kept",
    /// a roll call that ends without a voter skips no terms, so that voter's stale log can win a later election
    UnheardLogOutlives = "unheard-log-outlives",
    /// a replica accepts a leader whose log lacks an entry that the replica has already applied
    AppliedEntryTaken = "applied-entry-taken",
    /// no slots are closed when a replica's log has diverged, so duties in that log can be granted again
    DissentWithoutClosing = "dissent-without-closing",
    /// a stored log entry is read without verifying its hash
    EntryUnverified = "entry-unverified",
    /// a stored log is opened although its hash chain is broken
    ChainBreakUnnoticed = "chain-break-unnoticed",
    /// a log entry is applied although its hash chain does not continue the entries applied so far
    AppliedOnOtherHistory = "applied-on-other-history",
    /// a log entry is applied a second time
    AppliedTwice = "applied-twice",
    /// a replica skips a log command that it cannot decode, instead of halting
    UnknownCommandSkipped = "unknown-command-skipped",
    /// a replica applies an upgrade to a rules version that it does not support, instead of halting
    UnknownVersionApplied = "unknown-version-applied",
    /// the rules version is raised as soon as the leader supports it, without checking the other members
    UpgradeOfSome = "upgrade-of-some",
    /// a plain cancellation is recorded under rules that do not have it, although a member may be unable to decode it
    PlainCancellationTooEarly = "plain-cancellation-too-early",
    /// a replica installs a snapshot whose hash chain contradicts the replica's log
    SnapshotOfOtherHistory = "snapshot-of-other-history",
    /// stored values are read without verifying their checksums
    SealUnchecked = "seal-unchecked",
    /// log entries are acknowledged before they are synced to disk
    SyncSkipped = "sync-skipped",
    /// a Raft vote is sent before it is synced to disk
    VoteNotSynced = "vote-not-synced",
    /// a failed disk sync is treated as successful
    FailedSyncIgnored = "failed-sync-ignored",
    /// RocksDB opens a damaged write-ahead log, and silently drops everything after the damage
    PointInTimeWal = "point-in-time-wal",

    /// a caller receives the result at its command's log index, even if a different command was applied there
    WaiterByIndex = "waiter-by-index",
    /// claims are accepted for future slots beyond the horizon
    ClaimTooEarly = "claim-too-early",
    /// a replica that is not the active leader is permitted to send recorded L1 attempts
    AttemptByFollower = "attempt-by-follower",

    /// a restarted replica joins Raft immediately, without a roll call
    NoRollCall = "no-roll-call",
    /// a roll call ends as soon as a quorum has responded, although more responses are needed
    RollCallOfQuorum = "roll-call-of-quorum",
    /// after a roll call, a replica may vote in a term in which it may already have voted
    TermNotRaised = "term-not-raised",
    /// after a roll call, a replica does not wait for the newest log entry that the voters reported
    EntryNotAwaited = "entry-not-awaited",
    /// after a roll call, a replica waits for a log entry that only a learner holds
    LearnerAwaited = "learner-awaited",
    /// a roll call response reports the applied membership instead of the newer membership in the log
    AppliedMembershipTold = "applied-membership-told",
    /// a replica that is catching up after a roll call votes for a candidate that lacks the reported entries
    ShortLogVotedFor = "short-log-voted-for",
    /// a replica starts an election before it has received the log entries reported in its roll call
    CampaignWhileBehind = "campaign-while-behind",
    /// a replica votes and acknowledges log entries before its roll call has finished
    AnswersWhileRecovering = "answers-while-recovering",
    /// votes and acknowledgements are counted even if their sender reports that it is recovering or replaced
    RecoveringCounted = "recovering-counted",
    /// the anchor is written before recovery is complete, so a restart skips the rest of the recovery
    AnchorWhileOwed = "anchor-while-owed",
    /// a store that is older than its anchor is not recognised as rolled back
    RollbackBelieved = "rollback-believed",
    /// a store that matches the anchor's vote and log is accepted, although the previous process never used it
    ExchangeBelieved = "exchange-believed",
    /// a store is accepted although other replicas report a later process of this replica that never used it
    LastProcessIgnored = "last-process-ignored",
    /// a store is trusted although no other voter knows any process that used it
    StrangeLogBelieved = "strange-log-believed",
    /// a roll call response from a voter without a log counts as confirmation of this replica's store
    UnusedVoterBelieved = "unused-voter-believed",
    /// an anchor from before the machine's last reboot is accepted as proof that the store is current
    AnchorOfEarlierBoot = "anchor-of-earlier-boot",
    /// a store is accepted although it lacks a vote or entry that another replica saw it acknowledge
    HeardPromiseIgnored = "heard-promise-ignored",
    /// a member whose store was emptied is treated as a replica that has never run
    WipedIsFresh = "wiped-is-fresh",
    /// the same Raft id is issued twice
    IdGivenTwice = "id-given-twice",
    /// a second store can take a Raft id that is already in use
    IdTakenTwice = "id-taken-twice",

    /// no slots are closed when several replicas may have lost data at the same time
    NoDoubt = "no-doubt",
    /// no slots are closed when an operator lets a roll call proceed without a voter
    ExcusedWithoutDoubt = "excused-without-doubt",
    /// pending demands to close slots are treated as already fulfilled
    DemandsForgotten = "demands-forgotten",
    /// messages between replicas omit the pending demands to close slots
    DoubtNotSent = "doubt-not-sent",
    /// a replica ignores the demands to close slots that it receives from other replicas
    DoubtNotAdopted = "doubt-not-adopted",
    /// a replica that knows of a pending demand to close slots does not report itself as doubtful
    DoubtHidden = "doubt-hidden",
    /// a claim in progress is granted although a demand to close slots has arrived in the meantime
    GrantBeforeClosing = "grant-before-closing",
    /// the slots to close are computed from an outdated clock reading
    ClosesByOldClock = "closes-by-old-clock",
    /// closing omits later slots for which a replica with a faster clock may have accepted claims
    ClosesTooLow = "closes-too-low",
    /// a cluster is created with its floor at slot 0
    CreationWithoutFloor = "creation-without-floor",
    /// a cluster is created without checking whether its keys are in use elsewhere
    CreationUnlistened = "creation-unlistened",
    /// a cluster is created although one of its replicas does not respond
    CreationOfSome = "creation-of-some",
    /// a cluster that is recovered from a single survivor does not close the slots that have begun
    RecoveredWithoutClosing = "recovered-without-closing",
    /// a survivor becomes a new cluster although a quorum of its old cluster still responds
    RecoveredBesideQuorum = "recovered-beside-quorum",
    /// a replica keeps running after it learns that its cluster was retired
    RetiredIgnored = "retired-ignored",
    /// a new floor omits the extra slot that allows for differences between the replicas' clocks
    FloorWithoutMargin = "floor-without-margin",
    /// the wall clock is trusted however far it differs from the time of the latest L1 block
    ClockAgainstL1 = "clock-against-l1",
    /// slots are closed by a time that was borrowed from another replica
    ClosesByBorrowedTime = "closes-by-borrowed-time",
    /// slots are closed although an L1 endpoint is more than a slot ahead of the clock
    ClosesDespiteEndpointAhead = "closes-despite-endpoint-ahead",
    /// another replica's time is borrowed although it is behind the slots that the log already binds
    BorrowsPastTime = "borrows-past-time",
    /// an L1 block that is no newer than an earlier one makes the time undisputed
    OldHeadVerifies = "old-head-verifies",
    /// a closing or floor stays as it is although it was computed by a clock that lagged
    LaggingLimitKept = "lagging-limit-kept",
    /// a restarted process does not know by which times the recent closings and floors were computed
    LimitsLostAtRestart = "limits-lost-at-restart",
    /// a replica ignores the times by which other replicas have computed closings and floors
    LimitsNotShared = "limits-not-shared",
    /// a time that L1 has not confirmed lately admits claims, but is not compared with the recent closings and floors
    LimitsUncheckedWithoutL1 = "limits-unchecked-without-l1",
    /// a replica keeps a time that L1 does not confirm and that a quorum contradicts
    OutvotedTimeKept = "outvoted-time-kept",
    /// a replica whose machine was paused makes a recent closing or floor younger at the other replicas
    LimitMadeYounger = "limit-made-younger",
    /// a replica refuses a claim for good by a time that neither L1 nor a quorum confirms
    RefusesByUnconfirmedTime = "refuses-by-unconfirmed-time",
    /// a leader whose lease has lapsed keeps sending heartbeats, so that no follower starts an election
    InactiveLeaderStays = "inactive-leader-stays",
    /// the timers stay as they are configured, however slow the cluster is
    PaceFixed = "pace-fixed",
    /// the leader is judged by the pace of an earlier slow spell, so one that half fails stays for long
    LeaderJudgedByOldPace = "leader-judged-by-old-pace",
    /// a replica's pace follows its own delays, although a quorum is quicker
    OneHostSetsPace = "one-host-sets-pace",
    /// a drop-in leader hands over because a spare L1 endpoint is down
    SpareEndpointDeposes = "spare-endpoint-deposes",
    /// a leader that becomes unable for the first time waits for the backoff of earlier hand-overs
    FirstFailureWaits = "first-failure-waits",
    /// the companion passes on a refusal that rests on one replica's files, without asking the others
    LocalRefusalIsFinal = "local-refusal-is-final",
    /// a node never takes a duty over from a silent holder
    SilentHolderKept = "silent-holder-kept",
    /// a leader stays although its followers cannot reach it
    UnreachedLeaderStays = "unreached-leader-stays",
    /// a leader stays although its entries do not commit
    StuckLeaderStays = "stuck-leader-stays",

    /// a second process with the same Raft id is accepted while the first process is still running
    SecondProcessServed = "second-process-served",
    /// a new process is accepted without dialling its registered address to verify it
    NoDialBack = "no-dial-back",
    /// only candidates are verified by dialling their registered address, and leaders are not
    DialBackOfVotesOnly = "dial-back-of-votes-only",
    /// a process that resumes after a pause is accepted although another process has replaced it
    PausedProcessServed = "paused-process-served",
    /// a recovering process joins Raft without first announcing itself to the other replicas
    PartNotAnnounced = "part-not-announced",
    /// a restarted replica forgets which processes of the other members have been replaced
    SuccessionForgotten = "succession-forgotten",
    /// a replica ignores the reports in roll call responses of which processes have been replaced
    SuccessionNotTold = "succession-not-told",
    /// a copy of a data directory is accepted as the original
    CopyUnnoticed = "copy-unnoticed",
    /// a replica opens a store that belongs to another replica or cluster
    StoreOfOther = "store-of-other",
    /// two processes can use the same data directory at the same time
    DirectoryShared = "directory-shared",
    /// a witness that wins an election becomes the active leader, instead of only handing over
    WitnessActs = "witness-acts",
    /// a membership change can make witnesses a majority of the voters
    WitnessMajority = "witness-majority",
    /// a membership change starts before the previous change is committed
    TwoChangesAtOnce = "two-changes-at-once",
    /// a learner is promoted to voter although its log is far behind
    LaggingPromoted = "lagging-promoted",
    /// a replica serves a request without checking that the sender's certificate belongs to that member
    StrangerServed = "stranger-served",
    /// a replica serves a request that is addressed to a different cluster
    OtherClusterServed = "other-cluster-served",
    /// a witness is permitted to request changes of the membership, the rules version and the leader
    WitnessOrders = "witness-orders",
    /// a replica that dials a member accepts any certificate from the cluster's CA, not only that member's
    CertificateNotPinned = "certificate-not-pinned",
    /// a Raft append request is accepted although the indexes of its entries have a gap
    HoleServed = "hole-served",
    /// the admin port shows a signing root before its slot has ended
    RootShownEarly = "root-shown-early",

    /// one of our old bundles, replayed in a new L1 call, is taken as evidence of another signer
    OldBundleAsEvidence = "old-bundle-as-evidence",
    /// a vote on L1 that someone else signed with our key is not taken as evidence of another signer
    VotesOverlooked = "votes-overlooked",

    /// a new L1 attempt need not outbid the last recorded attempt, which may not have been sent yet
    AttemptBelowUnsent = "attempt-below-unsent",
    /// an L1 attempt is recorded for an earlier slot than the publisher's previous attempt
    PastSlotAttempt = "past-slot-attempt",
    /// an L1 attempt with blobs is replaced by an attempt without blobs at the same nonce
    BlobsDropped = "blobs-dropped",
    /// an L1 attempt may use any nonce that L1 reports, instead of the nonce that the log assigns
    NonceFromL1 = "nonce-from-l1",
    /// attempts stay open after someone else's transaction has spent their nonce
    ForeignSpendIgnored = "foreign-spend-ignored",
    /// an L1 attempt is treated as gone on the response of a single endpoint, even if other endpoints disagree
    OneEndpointBelieved = "one-endpoint-believed",
    /// a mined L1 attempt is deleted before its block is final
    OutcomeTakenAsFinal = "outcome-taken-as-final",
    /// an L1 attempt is deleted as soon as L1 reports it as final, although that report may be wrong
    FinalForgotten = "final-forgotten",
    /// an L1 attempt is recorded for a bundle that was never claimed
    UnboundBundle = "unbound-bundle",
    /// an L1 attempt is recorded with a vote that was never claimed
    UnboundVote = "unbound-vote",
    /// an L1 transaction is sent after its slot has ended
    PastSlotSent = "past-slot-sent",
    /// an L1 attempt from an earlier slot is sent again instead of being replaced
    OldAttemptResent = "old-attempt-resent",
    /// the publisher does not double the fees when it replaces an L1 attempt
    FeesNotDoubled = "fees-not-doubled",
    /// the L1 transaction that cancels a blob transaction carries no blob
    CancellationWithoutBlob = "cancellation-without-blob",
    /// a publisher's key signs an L1 transaction to any contract address
    AnyTarget = "any-target",
    /// a publisher's key signs an L1 transaction whose bundle differs from the recorded bundle
    OtherBundleSent = "other-bundle-sent",
    /// a publisher's key signs an L1 transaction with a vote or a round's execution that differs from the recorded one
    OtherCallSent = "other-call-sent",
    /// a signature is released although it could not be written to the outlet record
    OutletUnrecorded = "outlet-unrecorded",
    /// a signature from a local key is used although it does not recover to the key's address
    SignerUnchecked = "signer-unchecked",
    /// a signature is recorded for an attester although it recovers to a different address
    OtherSignerRecorded = "other-signer-recorded",
    /// a second signature for a duty replaces the first signature in the log
    LaterSignatureWins = "later-signature-wins",
    /// a remote signer's signature is used before it is recorded in this replica's state
    SignatureUnrecorded = "signature-unrecorded",
    /// a request to a remote signer keeps waiting after its deadline
    SignerWithoutDeadline = "signer-without-deadline",
    /// the keystore signs a vote for a different chain or rollup
    VoteOfOtherChain = "vote-of-other-chain",

    /// a member's address is changed to that of a second process while the first process still responds
    MovedToCopy = "moved-to-copy",
    /// a checkpoint is claimed without waiting for another replica to execute it
    ReadyNotAwaited = "ready-not-awaited",
    /// a replica counts as having confirmed a draft although its execution gave a different result
    AnyReadyCounts = "any-ready-counts",
    /// a claimed checkpoint is sent without checking that re-executing it gives the same result
    ResumeWithoutReexecution = "resume-without-reexecution",
    /// the builder keeps its own payload although the log has bound a different payload
    ConflictWithoutAdoption = "conflict-without-adoption",
    /// after a claim with an unknown outcome, the builder makes a new payload instead of retrying the claim
    DraftForgotten = "draft-forgotten",
    /// attestations are put into a bundle without verifying their signatures
    BundleUnchecked = "bundle-unchecked",
    /// a duty that an official node has given back can be signed with a different root
    ReleasedRootForgotten = "released-root-forgotten",
    /// an official node takes over a duty without presenting the current holder's token
    TakeOverUnnamed = "take-over-unnamed",
    /// the same message hash is bound to two different duties of an attester
    HashUnderTwoDuties = "hash-under-two-duties",
    /// an `eth_sign` request without a claim is signed for official nodes of version 4.x
    UnboundSignIn4 = "unbound-sign-in-4",
    /// the signature in an official node's `UPDATE` is accepted without verifying its signer
    UpdateUnchecked = "update-unchecked",
    /// floors and closed slots omit the extra slot that official nodes build ahead
    FloorWithoutLead = "floor-without-lead",
    /// with official nodes of versions 5 and 6, a block is reassigned to a second node when its holder is silent
    BlockTakenOver = "block-taken-over",
    /// with official nodes of versions 5 and 6, a node that does not hold block 0 gets later blocks and the checkpoint
    SecondBuilder = "second-builder",
    /// a slot's builder is known only by the id that it states, and not by its login
    LoginIgnored = "login-ignored",
    /// with official nodes of versions 5 and 6, a new block is bound after its slot's checkpoint
    BlockAfterCheckpoint = "block-after-checkpoint",
    /// a companion sends a request to further replicas after it has received a final refusal
    AsksOnAfterRefusal = "asks-on-after-refusal",
    /// a companion responds with `UPDATE 0` although no replica has responded
    UpdateMadeUp = "update-made-up",
    /// a companion reuses a connection on which the response to an earlier request is still pending
    LateAnswerReused = "late-answer-reused",
    /// a signature is gossiped although it is not over the root that its duty is bound to
    UnboundRootGossiped = "unbound-root-gossiped",
    /// our messages are gossiped as soon as they are signed, before peers accept messages for their slot
    GossipTooEarly = "gossip-too-early",
    /// another proposer's checkpoint is attested without checking it against the execution of its blocks
    AttestedUnexecuted = "attested-unexecuted",
    /// two gossiped messages with the same archive root count as duplicates, even if their signing roots differ
    EquivocationByArchive = "equivocation-by-archive",
    /// an attestation on a rollup of version 5 or 6 freezes its attester, although only an endpoint's block time gives its slot
    UnprovenSlotFreezes = "unproven-slot-freezes",
    /// a key begins a slot as its proposer although another signer is known to use it
    ProposesBesideOtherSigner = "proposes-beside-other-signer",
    /// any closing that covers a stop's cause ends the stop, such as the one after a reboot of all hosts
    LateClosingEndsStop = "late-closing-ends-stop",
    /// the word of one replica or one L1 endpoint stops a key's proposals
    StoppedByOneSource = "stopped-by-one-source",
    /// a wall clock that jumps ahead of the uptime, as after a restore with the memory, is simply followed
    ClockJumpForgotten = "clock-jump-forgotten",
    /// a replica whose clock has jumped grants claims before it has compared its time with a quorum's
    GrantsAfterClockJump = "grants-after-clock-jump",
    /// a restarted process does not know of a clock jump or a closing since its machine booted
    BootRecordLostAtRestart = "boot-record-lost-at-restart",
    /// a replica whose machine has just booted admits claims right after a closing, although its clock may lag
    NoWaitAfterBoot = "no-wait-after-boot",
    /// keys are admitted automatically although the operator has not allowed it
    AdmittedWithoutSetting = "admitted-without-setting",
    /// a key is admitted automatically without a floor
    AdmittedWithoutFloor = "admitted-without-floor",
    /// a key counts as idle although the logs that were read do not explain the rollup's tip
    IdleDespiteMissingLogs = "idle-despite-missing-logs",
    /// a key counts as idle although the newest L1 block that was searched is old
    IdleByOldRecord = "idle-by-old-record",
    /// the claim of an official node on standby is refused, instead of delayed
    StandbyRefused = "standby-refused",
    /// an SQL statement is accepted for the parts that are recognized, although it has further parts
    StatementPartlyUnderstood = "statement-partly-understood",
    /// an official node's L1 transaction is signed whatever its target and value
    PublisherTargetUnchecked = "publisher-target-unchecked",
    /// an official node's L1 transaction is signed with an attester's key
    AttesterSendsTransaction = "attester-sends-transaction",
    /// an official node's L1 transactions are signed beyond the account's daily limit
    DailyLimitIgnored = "daily-limit-ignored",
    /// a closing covers only the cluster's first rollup
    ClosesFirstRollupOnly = "closes-first-rollup-only",
    /// a slot of the first rollup is converted into the other rollup's slot in which it starts, instead of ends
    ConvertedBySlotStart = "converted-by-slot-start",
    /// an attester is released only on the cluster's first rollup
    ReleasedOnFirstRollupOnly = "released-on-first-rollup-only",
    /// a rollup whose signatures do not name it shares a cluster with another rollup
    UnnamedRollupShared = "unnamed-rollup-shared",
}

/// True if this build can plant faults. Every test feature of the signing log turns that on.
pub const IS_COMPILED_IN: bool = cfg!(feature = "planted");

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
    fn planted_faults_have_unique_names() {
        let names: BTreeSet<_> = Fault::ALL.iter().map(|fault| fault.name()).collect();
        assert_eq!(names.len(), Fault::ALL.len());
    }
}
