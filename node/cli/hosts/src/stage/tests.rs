//! The table of the stages.

use super::LockOwner::{Another, This, Unknown};
use super::*;

/// Returns the stage from which `cluster migrate` goes on, or the code of its refusal.
fn forward(log: LogState, has_begun_move: bool, lock: LockOwner) -> Result<ForwardStage, RefusalCode> {
    MoveStage::of(MoveFacts { log, lock, has_begun_move, ..MoveFacts::default() }).forward().map_err(|refusal| refusal.code)
}

fn back(way_back: WayBackFacts) -> MoveStage {
    MoveStage::of(MoveFacts { log: LogState::Created, has_begun_move: true, way_back: Some(way_back), ..MoveFacts::default() })
}

#[test]
fn the_move_goes_on_only_from_its_own_steps() {
    assert_eq!(forward(LogState::Empty, false, Unknown), Ok(ForwardStage::NotBegun));
    assert_eq!(forward(LogState::Empty, true, Unknown), Ok(ForwardStage::NotBegun), "interrupted before the lock");
    assert_eq!(forward(LogState::Empty, true, This), Ok(ForwardStage::Closed));
    assert_eq!(forward(LogState::Empty, false, This), Ok(ForwardStage::Closed), "locked from another copy of the folder");
    assert_eq!(forward(LogState::Imported, true, This), Ok(ForwardStage::Imported));
    assert_eq!(forward(LogState::Imported, true, Unknown), Ok(ForwardStage::Imported), "the database has failed since");
    assert_eq!(forward(LogState::Created, true, Another), Ok(ForwardStage::Created));
    assert_eq!(forward(LogState::Empty, true, Another), Err(RefusalCode::Postgres));
    assert_eq!(forward(LogState::Imported, true, Another), Err(RefusalCode::Postgres));
    assert_eq!(forward(LogState::Imported, false, This), Err(RefusalCode::Rejected));
    assert_eq!(forward(LogState::Created, false, This), Err(RefusalCode::Exists));
    assert_eq!(forward(LogState::Unseen, true, This), Err(RefusalCode::Failed));
}

#[test]
fn stopped_nodes_with_their_files_stand_for_the_lock() {
    let facts = MoveFacts { log: LogState::Empty, has_begun_move: true, awaits_creation: true, ..MoveFacts::default() };
    assert_eq!(MoveStage::of(facts), MoveStage::Forward(ForwardStage::Closed));
}

#[test]
fn each_step_of_the_way_back_leads_to_the_next_stage_and_none_allows_the_move() {
    let intended = WayBackFacts { has_node_without_files: true, ..WayBackFacts::default() };
    let recorded = WayBackFacts { is_shared: true, ..intended };
    let released = WayBackFacts { has_signing_ended: true, ..recorded };
    let cleared = WayBackFacts { is_cleared: true, ..released };
    let delivered = WayBackFacts { has_node_without_files: false, ..cleared };
    for (facts, stage, scope, may_revive) in [
        (intended, BackStage::Intended, ApplyScope::Repair, true),
        (recorded, BackStage::Recorded, ApplyScope::Repair, true),
        (released, BackStage::Released, ApplyScope::Repair, true),
        (cleared, BackStage::Cleared, ApplyScope::Repair, false),
        (delivered, BackStage::Delivered, ApplyScope::Repair, false),
        (WayBackFacts { retired: RetiredHosts::Some, ..delivered }, BackStage::Retiring, ApplyScope::Nothing, false),
        (WayBackFacts { retired: RetiredHosts::All, ..delivered }, BackStage::Retired, ApplyScope::Nothing, false),
        (WayBackFacts { is_by_hand: true, ..recorded }, BackStage::ByHand, ApplyScope::Nothing, false),
    ] {
        let derived = back(facts);
        assert_eq!((derived, derived.apply_scope(), derived.may_revive_cluster()), (MoveStage::Back(stage), scope, may_revive));
        assert_eq!(derived.forward().unwrap_err().code, RefusalCode::MovedBack);
    }
    let forgotten = WayBackFacts { has_signing_ended: false, ..delivered };
    assert_eq!(back(forgotten), MoveStage::Back(BackStage::Recorded), "restored replicas must release the keys again");
    let partly_retired = WayBackFacts { retired: RetiredHosts::Some, ..recorded };
    assert_eq!(back(partly_retired), MoveStage::Back(BackStage::Recorded), "the other replicas could still create the cluster");
}

#[test]
fn a_node_that_has_left_by_hand_decides_the_stage_with_or_without_a_record() {
    let facts = MoveFacts { has_node_left_by_hand: true, ..MoveFacts::default() };
    assert_eq!(MoveStage::of(facts), MoveStage::LeftByHand);
    let way_back = Some(WayBackFacts { is_shared: true, ..WayBackFacts::default() });
    assert_eq!(MoveStage::of(MoveFacts { way_back, ..facts }), MoveStage::Back(BackStage::ByHand));
}
