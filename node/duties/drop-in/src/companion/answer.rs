//! The kinds of response that the companion can pass on to its node.

/// The meaning of a replica's response for the other copies of the request. If a request gets responses of several kinds, the node
/// gets one of the kind that is listed last here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AnswerKind {
    /// The refusal rests on one replica's files or L1 endpoints, so another replica may sign.
    LocalRefusal,
    /// The response lists the accounts in one replica's files, and another replica may have more.
    AccountList,
    /// The response is final, and was held back on purpose because the node is on standby.
    Delayed,
    Final,
}

impl AnswerKind {
    pub(super) const fn is_local(self) -> bool {
        matches!(self, Self::LocalRefusal | Self::AccountList)
    }
}
