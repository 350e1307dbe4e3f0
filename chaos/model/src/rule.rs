//! The safety rules that the signing log model can drop individually.

use std::fmt;
use std::str::FromStr;

/// A safety rule of the signing log, or a part of such a rule. The model can switch each off to show why it is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelRule {
    /// A duty is signed only after its claim is committed and applied.
    WriteAhead,
    /// A restarted process must win an election to lead, even if its disk shows that it was leader (R1).
    NoLeaderByMemory,
    /// Replicas compare the contents of log entries, not only their terms and indices (R2).
    ChainedContents,
    /// A process grants a claim only if its own applied state binds the duty to the requested payload (R3).
    NothingFromApply,
    /// A follower forwards a signature only if it has applied the claim (R4).
    OutletGuard,
    /// A follower syncs an entry to disk before acknowledging it (R5).
    SyncBeforeAck,
    /// A restarted process that cannot prove that its disk is current runs a roll call before it votes or replicates (R6).
    RollCall,
    /// A process acknowledges no entries during its roll call (R6).
    SilentWhileAsking,
    /// A roll call in a cluster of three waits for both other voters, not just one of them (R6).
    AskAllOthers,
    /// After a roll call, a replica raises its term to the highest term that the other voters reported. It votes for no other
    /// replica in that term, because it may have voted there and lost the record (R6).
    NoVoteInTermHeard,
    /// Until a replica holds the newest entry reported in its roll call, it votes only for candidates that hold it (R6).
    VoteOnlyForTheHeard,
    /// A replica whose log has not caught up since its own roll call counts as having possibly lost entries when it responds to
    /// another replica's roll call (R6).
    CatchingUpIsDoubt,
    /// The limits on voting and granting that a roll call puts on a replica are stored on disk, so they survive its next restart
    /// (R6).
    PromiseIsKept,
    /// If a roll call cannot rule out a lost claim, the current slot is closed before any claim is granted (R7).
    CloseOnDoubt,
    /// Closing a slot also stops grants for duties that are already bound in it (R7).
    CloseEndsBound,
    /// A replica becomes doubtful if a doubtful replica responds to its roll call (R7).
    DoubtPassesOn,
    /// A candidate or leader that relies on a doubtful replica's vote or acknowledgement becomes doubtful and stores that on disk
    /// (R7).
    DoubtIsAdopted,
    /// A replica that votes for or follows a doubtful replica becomes doubtful too (R7).
    FollowersDoubtToo,
    /// A replica becomes doubtful if an operator ends its roll call early with `proceed-without` (R6, R7).
    ProceedIsDoubt,
    /// Nothing is claimed for a slot that has not begun (R7).
    NotTooEarly,
    /// A process may act under a member's Raft id only if it is reachable at that member's address (R8).
    OneLiveCopy,
    /// A replica verifies every new connection by dialling the sender's address, not only connections that request a vote (R8).
    DialBackAlways,
    /// A witness compares logs before it votes (R11).
    WitnessComparesLogs,
    /// A cluster created from a survivor closes all slots that have begun (R12).
    RecoverCloses,
}

/// The set of safety rules that are switched off in the model, with one bit for each rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DroppedRules(u32);

impl ModelRule {
    /// All rules of the signing log model, ordered by rule number.
    pub const ALL: [Self; 24] = [
        Self::WriteAhead,
        Self::NoLeaderByMemory,
        Self::ChainedContents,
        Self::NothingFromApply,
        Self::OutletGuard,
        Self::SyncBeforeAck,
        Self::RollCall,
        Self::SilentWhileAsking,
        Self::AskAllOthers,
        Self::NoVoteInTermHeard,
        Self::VoteOnlyForTheHeard,
        Self::CatchingUpIsDoubt,
        Self::PromiseIsKept,
        Self::CloseOnDoubt,
        Self::CloseEndsBound,
        Self::DoubtPassesOn,
        Self::DoubtIsAdopted,
        Self::FollowersDoubtToo,
        Self::ProceedIsDoubt,
        Self::NotTooEarly,
        Self::OneLiveCopy,
        Self::DialBackAlways,
        Self::WitnessComparesLogs,
        Self::RecoverCloses,
    ];

    /// Returns the rule's name, as used on the command line and in counterexample files.
    pub fn name(self) -> &'static str {
        match self {
            Self::WriteAhead => "s2-write-ahead",
            Self::NoLeaderByMemory => "r1-no-leader-by-memory",
            Self::ChainedContents => "r2-chained-contents",
            Self::NothingFromApply => "r3-nothing-from-apply",
            Self::OutletGuard => "r4-outlet-guard",
            Self::SyncBeforeAck => "r5-sync-before-ack",
            Self::RollCall => "r6-roll-call",
            Self::SilentWhileAsking => "r6-silent-while-asking",
            Self::AskAllOthers => "r6-ask-all-others",
            Self::NoVoteInTermHeard => "r6-no-vote-in-term-heard",
            Self::VoteOnlyForTheHeard => "r6-vote-only-for-the-heard",
            Self::CatchingUpIsDoubt => "r6-catching-up-is-doubt",
            Self::PromiseIsKept => "r6-promise-is-kept",
            Self::CloseOnDoubt => "r7-close-on-doubt",
            Self::CloseEndsBound => "r7-close-ends-bound",
            Self::DoubtPassesOn => "r7-doubt-passes-on",
            Self::DoubtIsAdopted => "r7-doubt-is-adopted",
            Self::FollowersDoubtToo => "r7-followers-doubt-too",
            Self::ProceedIsDoubt => "r7-proceed-is-doubt",
            Self::NotTooEarly => "r7-not-too-early",
            Self::OneLiveCopy => "r8-one-live-copy",
            Self::DialBackAlways => "r8-dial-back-always",
            Self::WitnessComparesLogs => "r11-witness-compares-logs",
            Self::RecoverCloses => "r12-recover-closes",
        }
    }

    pub fn text(self) -> &'static str {
        match self {
            Self::WriteAhead => "Sign only what is committed and applied",
            Self::NoLeaderByMemory => "A started process does not lead by memory (R1)",
            Self::ChainedContents => "Contents are compared, not only terms and indices (R2)",
            Self::NothingFromApply => "A grant needs the replica's own applied state to bind what was asked (R3)",
            Self::OutletGuard => "A follower passes on only what it has applied (R4)",
            Self::SyncBeforeAck => "What is acknowledged is on the disk (R5)",
            Self::RollCall => "A started process without proof of continuity asks the others before it takes part (R6)",
            Self::SilentWhileAsking => "While it asks it acknowledges nothing (R6)",
            Self::AskAllOthers => "It waits for all others of three, not for one (R6)",
            Self::NoVoteInTermHeard => "It raises its term to the highest heard and votes for nobody in it (R6)",
            Self::VoteOnlyForTheHeard => {
                "Until it holds the highest last entry heard it votes only for a candidate that does (R6)"
            }
            Self::CatchingUpIsDoubt => "Until then it answers others as one that may have forgotten (R6)",
            Self::PromiseIsKept => "What it owes after the roll call survives its next restart (R6)",
            Self::CloseOnDoubt => "Where the roll call cannot exclude a gap, a slot is closed before anything is granted (R7)",
            Self::CloseEndsBound => "Closing a slot also ends what is bound in it (R7)",
            Self::DoubtPassesOn => "A doubt passes to whoever asks the doubtful (R7)",
            Self::DoubtIsAdopted => {
                "Whoever counts on the vote or acknowledgement of a doubtful one doubts itself, and remembers (R7)"
            }
            Self::FollowersDoubtToo => "Whoever votes for or follows a doubtful one doubts too (R7)",
            Self::ProceedIsDoubt => "`proceed-without` counts as a doubt (R6, R7)",
            Self::NotTooEarly => "Nothing is claimed for a slot that has not begun (R7)",
            Self::OneLiveCopy => "Only the process at the address of an id counts as that id (R8)",
            Self::DialBackAlways => "Each new connection is dialled back, not only a vote request (R8)",
            Self::WitnessComparesLogs => "A witness compares logs before it votes (R11)",
            Self::RecoverCloses => "A cluster made from a survivor closes what had begun (R12)",
        }
    }
}

/// Formats the rule's name, or its description with `{:#}`.
impl fmt::Display for ModelRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if f.alternate() { self.text() } else { self.name() })
    }
}

/// An error from parsing a name that matches no rule of the model.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("no rule is called {0:?}")]
pub struct UnknownRule(pub String);

impl FromStr for ModelRule {
    type Err = UnknownRule;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|rule| rule.name() == text);
        found.ok_or_else(|| UnknownRule(text.to_owned()))
    }
}

impl DroppedRules {
    /// Checks whether `rule` is still enforced, that is, not in this set.
    pub fn keeps(self, rule: ModelRule) -> bool {
        self.0 & (1 << rule as u32) == 0
    }
}

impl FromIterator<ModelRule> for DroppedRules {
    fn from_iter<T: IntoIterator<Item = ModelRule>>(rules: T) -> Self {
        Self(rules.into_iter().fold(0, |set, rule| set | 1 << rule as u32))
    }
}
