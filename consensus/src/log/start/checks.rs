//! The checks that a starting process makes before it runs Raft.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

use crate::config::ConsensusConfig;
use crate::log::OpenError;
use crate::membership::{Member, MembershipRecord};
use crate::primitives::chain::ChainIndex;
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::SupportedRules;
use crate::recovery::{Anchor, AnchorRecord, Continuity, Recovery, StartRefusal, StoreBootHistory, continuity, write_or_remove};
use crate::state::entry::StoredMembership;
use crate::state::{ReplicatedState, StateBytesError};
use crate::store::{Database, StoreError};
use crate::transport::{FrameRefusal, LocalProcess, TransportCallError, TransportClient, TransportState};

/// The time allowed for each reply when a starting process checks for another process with its Raft id.
const GREETING_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct AnchorCheck<'a> {
    pub(super) me: &'a LocalProcess,
    pub(super) has_id: bool,
    pub(super) recovery: &'a Recovery,
    pub(super) database: &'a Database,
    pub(super) log: &'a ChainIndex,
}

impl AnchorCheck<'_> {
    /// Compares the store with the local anchor, and returns the boot nonces of the processes that have used the store.
    ///
    /// If the anchor proves that the store is exactly as the previous process left it, this process adds its boot nonce to the
    /// store and may join Raft without a roll call. Otherwise the anchor is removed, and a new anchor is written later.
    pub(super) fn continue_from(&self, anchor: Option<Box<dyn Anchor>>) -> Result<StoreBootHistory, OpenError> {
        let Self { me, has_id, recovery, database, log } = *self;
        let mut store_boots = database.boot_history()?;
        let Some(anchor) = anchor else { return Ok(store_boots) };
        let store = recovery.durable_state();
        let continuity = match anchor.read(me.raft_id) {
            Some(word) if has_id => continuity(Some(&word), &store_boots, &store, log),
            Some(_) | None => Continuity::Unknown,
        };
        if let Some(refusal) = StartRefusal::from_anchor(me.name, &continuity, &store) {
            return Err(refusal.into());
        }
        let stale = |error| OpenError::Raft { reason: format!("a stale anchor can neither be written nor removed: {error}") };
        if let Continuity::Proven(AnchorRecord { boot_histories, .. }) = continuity {
            // The anchor lists both the previous and the new boot nonce, because this process may crash before the store
            // records the new one.
            let left_by = store_boots.last().into_iter().chain([me.boot]).collect();
            let word = AnchorRecord { durable_state: store, left_by, boot_histories };
            write_or_remove(anchor.as_ref(), me.raft_id, &word).map_err(stale)?;
            store_boots.push(me.boot);
            database.write_boot_history(&store_boots)?;
            database.flush()?;
            recovery.attach_anchor(anchor, me.raft_id, me.boot);
            recovery.mark_proven(&word.boot_histories);
        } else {
            anchor.remove().map_err(stale)?;
            recovery.attach_anchor(anchor, me.raft_id, me.boot);
        }
        Ok(store_boots)
    }
}

/// Refuses a snapshot whose rules version this program does not support (safety rule R13). An upgrade in a log entry after the
/// snapshot is detected later, when that entry is applied.
pub(super) fn require_rules(database: &Database, supported: SupportedRules) -> Result<(), OpenError> {
    let Some(snapshot) = database.snapshot()? else { return Ok(()) };
    let damaged = |source| StoreError::Snapshot { source: Box::new(StateBytesError::Seal(source)) };
    let version = ReplicatedState::rules_of(&snapshot).map_err(damaged)?;
    if supported.includes(version) { Ok(()) } else { Err(OpenError::Rules { version, supported }) }
}

/// Returns the latest membership in the store's log or snapshot. If the store has none yet, returns `members`, which come from
/// the cluster file.
pub(super) fn stored_membership(database: &Database, members: &BTreeMap<RaftId, Member>) -> Result<StoredMembership, OpenError> {
    if let Some(stored) = database.membership()? {
        return Ok(stored);
    }
    let configurations = vec![members.keys().copied().collect()];
    Ok(StoredMembership { set_by: None, membership: MembershipRecord { configurations, members: members.clone() } })
}

/// Fails if another live process has this replica's Raft id. To find out, it sends a `Hello` request to this replica's own
/// address, where such a process would respond. It also sends one to each other member, which refuses the request if it knows of
/// such a process.
pub(super) async fn refuse_second_process(
    config: &ConsensusConfig,
    client: &TransportClient,
    shared: &TransportState,
) -> Result<(), OpenError> {
    let own = shared.me.raft_id;
    let greetings =
        shared.members().into_iter().map(|(id, member)| async move { (id, member, client.hello(id, GREETING_TIMEOUT).await) });
    for (id, member, answer) in join_all(greetings).await {
        let address = match answer {
            Ok(_) if id == own => member.address,
            Err(TransportCallError::Refused { refused: FrameRefusal::Duplicate { address, .. }, .. }) => address,
            Ok(_) | Err(_) => continue,
        };
        return Err(OpenError::DuplicateReplica { replica: config.replica, address });
    }
    Ok(())
}
