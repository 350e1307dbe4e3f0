//! The checks that a starting process makes before it runs Raft.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

use crate::chain::ChainIndex;
use crate::config::ConsensusConfig;
use crate::entry::StoredMembership;
use crate::incarnation::RaftId;
use crate::log::OpenError;
use crate::membership::{Member, MembershipRecord};
use crate::recovery::{Anchor, Continuity, Descent, LastWord, Recovery, StartRefusal, continuity, replace};
use crate::rules::Supported;
use crate::state::{State, StateBytesError};
use crate::store::{Database, StoreError};
use crate::transport::{CallError, Client, LocalProcess, Refused, Shared};

/// The time that another process with our Raft id has to answer a greeting.
const GREETING_TIMEOUT: Duration = Duration::from_millis(500);

/// A process that starts over a store.
pub(super) struct AnchorCheck<'a> {
    pub(super) me: &'a LocalProcess,
    /// Whether the store has its Raft id.
    pub(super) has_id: bool,
    pub(super) recovery: &'a Recovery,
    pub(super) database: &'a Database,
    pub(super) log: &'a ChainIndex,
}

impl AnchorCheck<'_> {
    /// Compares the store with the local anchor. If that proves that the store is the one that the last process left, this one takes part
    /// with it at once, and the store names it; otherwise the anchor is removed until there is something to prove again. Returns the
    /// processes that the store names.
    pub(super) fn continue_from(&self, anchor: Option<Box<dyn Anchor>>) -> Result<Descent, OpenError> {
        let Self { me, has_id, recovery, database, log } = *self;
        let mut descent = database.descent()?;
        let Some(anchor) = anchor else { return Ok(descent) };
        let store = recovery.promise();
        let continuity = match anchor.read(me.raft_id) {
            Some(word) if has_id => continuity(Some(&word), &descent, &store, log),
            Some(_) | None => Continuity::Unknown,
        };
        if let Some(refusal) = StartRefusal::of_anchor(me.name, &continuity, &store) {
            return Err(refusal.into());
        }
        let stale = |error| OpenError::Raft { reason: format!("a stale anchor can neither be written nor removed: {error}") };
        if let Continuity::Proven(LastWord { successions, .. }) = continuity {
            // Both: this process may end before the store names it.
            let left_by = descent.last().into_iter().chain([me.boot]).collect();
            let word = LastWord { promise: store, left_by, successions };
            replace(anchor.as_ref(), me.raft_id, &word).map_err(stale)?;
            descent.pass_to(me.boot);
            database.write_descent(&descent)?;
            database.flush()?;
            recovery.anchored(anchor, me.raft_id, me.boot);
            recovery.continues(&word.successions);
        } else {
            anchor.remove().map_err(stale)?;
            recovery.anchored(anchor, me.raft_id, me.boot);
        }
        Ok(descent)
    }
}

/// A state under rules that this program does not support is not gone on from (safety rule R13). Where the rules are raised by an entry
/// behind the snapshot, it is noticed when that is applied.
pub(super) fn require_rules(database: &Database, supported: Supported) -> Result<(), OpenError> {
    let Some(snapshot) = database.snapshot()? else { return Ok(()) };
    let damaged = |source| StoreError::Snapshot { source: Box::new(StateBytesError::Seal(source)) };
    let version = State::rules_of(&snapshot).map_err(damaged)?;
    if supported.includes(version) { Ok(()) } else { Err(OpenError::Rules { version, supported }) }
}

/// The latest membership that the store holds: of the log, or of the snapshot; the cluster file's while there is none.
pub(super) fn stored_membership(database: &Database, members: &BTreeMap<RaftId, Member>) -> Result<StoredMembership, OpenError> {
    if let Some(stored) = database.membership()? {
        return Ok(stored);
    }
    let configurations = vec![members.keys().copied().collect()];
    Ok(StoredMembership { set_by: None, membership: MembershipRecord { configurations, members: members.clone() } })
}

/// Asks our own address whether somebody is there already, and the others whether they know another live process with our id.
pub(super) async fn refuse_second_process(config: &ConsensusConfig, client: &Client, shared: &Shared) -> Result<(), OpenError> {
    let own = shared.me.raft_id;
    let greetings =
        shared.members().into_iter().map(|(id, member)| async move { (id, member, client.hello(id, GREETING_TIMEOUT).await) });
    for (id, member, answer) in join_all(greetings).await {
        let address = match answer {
            Ok(_) if id == own => member.address,
            Err(CallError::Refused { refused: Refused::Duplicate { address, .. }, .. }) => address,
            Ok(_) | Err(_) => continue,
        };
        return Err(OpenError::DuplicateReplica { replica: config.replica, address });
    }
    Ok(())
}
