//! The kinds of response that the companion can pass on to its node.

/// The meaning of a replica's response for the other copies of the request.
///
/// The first two kinds rest on one replica's files or L1 endpoints. If no replica gives another kind, the node gets the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AnswerKind {
    LocalRefusal,
    /// The response lists this number of accounts, and another replica may list more.
    PartialList(usize),
    /// The response is final, and was held back on purpose because the node is on standby.
    Delayed,
    Final,
}

impl AnswerKind {
    pub(super) const fn is_local(self) -> bool {
        matches!(self, Self::LocalRefusal | Self::PartialList(_))
    }
}
