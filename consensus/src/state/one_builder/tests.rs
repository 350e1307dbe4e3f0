use std::collections::BTreeSet;

use alloy_primitives::B256;
use ollin_protocol::units::BlockIndex;

use super::*;
use crate::log::signature::tests::signed;
use crate::primitives::checksummed;
use crate::primitives::rules::RulesVersion;
use crate::state::command::Command;
use crate::state::drop_in::tests::{duty, execute, open, root, word};
use crate::state::rollup_state::RollupKey::First;
use crate::state::submission;

const SLOT: u64 = 9;
/// The maximum number of blocks that a node builds in the model.
const BLOCKS: u8 = 3;

/// A proposal in the model, which is either the block with this index or the checkpoint that ends with that block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Proposal {
    Block(u8),
    Checkpoint(u8),
}

impl Proposal {
    fn duty(self) -> Duty {
        let kind = match self {
            Self::Block(index) => DutyKind::BlockProposal { index: BlockIndex::new(index.into()) },
            Self::Checkpoint(_) => DutyKind::CheckpointProposal,
        };
        Duty { kind, ..duty(SLOT) }
    }

    /// Returns the byte that stands for the proposal's message hash. It does not depend on the node, so the guard sees no
    /// conflict between two nodes, and only the one-builder rule (R28) can stop them.
    const fn hash(self) -> u8 {
        match self {
            Self::Block(index) => index + 1,
            Self::Checkpoint(last) => last + 101,
        }
    }

    fn claim_by(self, node: &str) -> HoldRequest {
        let holder = Holder { node: word(node), token: word(&format!("{node} {self:?}")), since_ms: 0, login: None };
        HoldRequest { duty: self.duty(), hash: B256::repeat_byte(self.hash()), holder: Some(holder), replaces: None }
    }

    fn give_back_by(self, node: &str) -> Command {
        Command::GiveBack { duty: self.duty(), token: self.claim_by(node).holder.unwrap().token }
    }
}

/// Checks and applies a claim as the leader does. Returns true if it was granted.
fn propose(state: &mut ReplicatedState, hold: &HoldRequest) -> bool {
    state.keeps_one_builder(First, hold) && state.hold(First, hold, 0).is_ok()
}

#[test]
fn another_node_can_take_over_a_block_duty_in_aztec_v4_but_not_in_v5() {
    let taken_over = [Family::V4, Family::V5].map(|family| {
        let (mut state, first) = (open(family), Proposal::Block(0).claim_by("a"));
        assert!(propose(&mut state, &first) && propose(&mut state, &first), "its own token is granted again");
        propose(
            &mut state,
            &HoldRequest { replaces: first.holder.map(|holder| holder.token), ..Proposal::Block(0).claim_by("b") },
        )
    });
    assert_eq!(taken_over, [true, false], "a block was taken over");
}

#[test]
fn only_the_holder_of_block_0_may_claim_later_blocks_and_the_checkpoint() {
    let mut state = open(Family::V5);
    let later = [Proposal::Block(1), Proposal::Block(7), Proposal::Checkpoint(0)];
    let refusals = |state: &ReplicatedState, node| later.map(|proposal| state.builder_refusal(First, &proposal.claim_by(node)));
    let all = |refusal: Option<BuilderRefusal>| later.map(|_| refusal.clone());
    assert!(propose(&mut state, &Proposal::Block(0).claim_by("a")));
    let builder = Proposal::Block(0).claim_by("a").holder.unwrap();
    assert_eq!(refusals(&state, "b"), all(Some(BuilderRefusal::OtherBuilder { builder })), "a second builder");
    assert_eq!(refusals(&state, "a"), all(None));

    execute(&mut state, Proposal::Block(0).give_back_by("a"));
    assert_eq!(refusals(&state, "a"), all(Some(BuilderRefusal::NoFirstBlock)));
    assert!(propose(&mut state, &Proposal::Block(0).claim_by("b")));
    assert_eq!(refusals(&state, "b"), all(None));
    assert_eq!(refusals(&open(Family::V5), "a"), all(Some(BuilderRefusal::NoFirstBlock)));
}

#[test]
fn block_0_goes_to_no_other_node_while_the_node_that_gave_it_back_holds_a_later_block() {
    let mut state = open(Family::V5);
    for proposal in [Proposal::Block(0), Proposal::Block(2)] {
        assert!(propose(&mut state, &proposal.claim_by("a")));
    }
    execute(&mut state, Proposal::Block(0).give_back_by("a"));
    let may_begin = |state: &ReplicatedState, node| state.keeps_one_builder(First, &Proposal::Block(0).claim_by(node));
    assert_eq!([may_begin(&state, "a"), may_begin(&state, "b")], [true, false]);
    execute(&mut state, Proposal::Block(2).give_back_by("a"));
    assert!(may_begin(&state, "b"));
}

#[test]
fn no_claim_of_block_0_is_proposed_that_a_giving_back_in_flight_would_turn_into_a_second_builder() {
    let (mut state, mut pending) = (open(Family::V5), PendingLaterClaims::default());
    let (later, rival) = (Proposal::Block(1).claim_by("a"), Proposal::Block(0).claim_by("b"));
    assert!(propose(&mut state, &Proposal::Block(0).claim_by("a")));
    assert!(!state.keeps_one_builder(First, &rival), "it could follow a giving back, and precede block 1");

    assert!(state.keeps_one_builder(First, &later));
    [(); 2].into_iter().for_each(|()| pending.add(First, &later));
    execute(&mut state, Proposal::Block(0).give_back_by("a"));
    pending.remove(First, &later);
    assert!(state.keeps_one_builder(First, &rival) && pending.excludes(First, &rival), "a copy of block 1 may still commit");
    assert!(!pending.excludes(First, &Proposal::Block(0).claim_by("a")));
    pending.remove(First, &later);
    assert!(!pending.excludes(First, &rival));
}

/// Returns a state under the rules `version` in which the login `first` holds block 0 under the id `a`. The claim takes the way
/// of a real claim, through an encoded command and a snapshot.
fn begun_by_login(version: RulesVersion) -> ReplicatedState {
    let mut state = ReplicatedState { rules: version, ..open(Family::V5) };
    let command = submission::hold(First, Proposal::Block(0).claim_by("a").with_login(word("first"))).command;
    execute(&mut state, checksummed::from_bytes(&checksummed::to_bytes(&command)).unwrap());
    assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), state);
    state
}

#[test]
fn a_claim_with_the_builders_node_id_and_lock_token_but_another_login_is_refused() {
    let state = begun_by_login(RulesVersion::LOGINS_AND_TIME);
    for proposal in [Proposal::Block(0), Proposal::Block(1), Proposal::Checkpoint(0)] {
        let is_allowed = |login| state.keeps_one_builder(First, &proposal.claim_by("a").with_login(word(login)));
        assert_eq!([is_allowed("first"), is_allowed("second")], [true, false], "another login continues the slot");
    }
    assert!(!state.keeps_one_builder(First, &Proposal::Block(1).claim_by("b").with_login(word("first"))), "the id counts too");
    assert!(state.keeps_one_builder(First, &Proposal::Block(1).claim_by("a")), "a replica without secrets knows no login");
}

#[test]
fn before_rules_version_5_no_login_is_stored() {
    let (version, claim) = (RulesVersion::VOTES, Proposal::Block(1).claim_by("a").with_login(word("second")));
    assert!(begun_by_login(version).keeps_one_builder(First, &claim), "only the ids are compared");
}

#[test]
fn a_new_block_claim_is_refused_once_the_slots_checkpoint_is_claimed() {
    let mut state = open(Family::V5);
    for proposal in [Proposal::Block(0), Proposal::Block(1), Proposal::Checkpoint(0)] {
        assert!(propose(&mut state, &proposal.claim_by("a")));
    }
    let refusal = |state: &ReplicatedState, index| state.builder_refusal(First, &Proposal::Block(index).claim_by("a"));
    assert_eq!(refusal(&state, 2), Some(BuilderRefusal::AfterCheckpoint), "a block after the checkpoint");
    assert_eq!(refusal(&state, 1), None, "a repeated insert is granted again");
    execute(&mut state, Proposal::Block(1).give_back_by("a"));
    assert_eq!(refusal(&state, 1), Some(BuilderRefusal::AfterCheckpoint));
}

/// Checks that the one-builder rule (R28) does not apply to official nodes of version 4.x. Those nodes sign the checkpoint before
/// its last block, and are not slashed for a block after the checkpoint.
#[test]
fn aztec_v4_nodes_may_claim_a_block_after_the_checkpoint() {
    let mut state = open(Family::V4);
    assert!(propose(&mut state, &Proposal::Checkpoint(1).claim_by("a")));
    assert!(propose(&mut state, &Proposal::Block(1).claim_by("b")));
}

/// The state of the model, with the log and two honest official nodes that want to build the same slot.
#[derive(Clone)]
struct World {
    state: ReplicatedState,
    /// The proposal that each node claims next, or `None` once the node has stopped building the slot.
    wanted: [Option<Proposal>; 2],
    signed: BTreeSet<Proposal>,
}

impl World {
    /// Returns all states that can follow a node's next claim. The node may consider any current holder unresponsive and try to
    /// replace it.
    fn after_insert_of(&self, index: usize, node: &str) -> Vec<Self> {
        let Some(proposal) = self.wanted[index] else { return Vec::new() };
        let silent = self.state.first.holders.token(&proposal.duty()).cloned();
        let claims = [None, silent].map(|replaces| HoldRequest { replaces, ..proposal.claim_by(node) });
        let mut left = self.clone();
        left.wanted[index] = None;
        let granted = claims.iter().filter_map(|claim| {
            let mut world = left.clone();
            propose(&mut world.state, claim).then_some(world)
        });
        granted.flat_map(|world| world.after_grant(index, node, proposal)).chain([left.clone()]).collect()
    }

    /// Returns all model states that can follow when a node is granted `proposal`. Either its signer fails and it gives the duty
    /// back, or it signs and its report of the signature is recorded or lost.
    fn after_grant(mut self, index: usize, node: &str, proposal: Proposal) -> Vec<Self> {
        let mut failed = self.clone();
        execute(&mut failed.state, proposal.give_back_by(node));
        self.signed.insert(proposal);
        let (mut recorded, root) = (self.clone(), root(proposal.hash()));
        execute(&mut recorded.state, Command::Update { duty: proposal.duty(), root, signature: signed(&root, 0) });
        let next = match proposal {
            Proposal::Block(last) => {
                vec![Some(Proposal::Checkpoint(last)), (last + 1 < BLOCKS).then_some(Proposal::Block(last + 1))]
            }
            Proposal::Checkpoint(_) => vec![None],
        };
        let going_on = next.into_iter().flat_map(|wanted| {
            [self.clone(), recorded.clone()].map(|mut world| {
                world.wanted[index] = wanted;
                world
            })
        });
        going_on.chain([failed]).collect()
    }

    /// Checks whether the nodes signed both a checkpoint and a further block after that checkpoint's last block. Aztec versions 5
    /// and 6 slash the proposer for this.
    fn is_slashable(&self) -> bool {
        (0..BLOCKS)
            .any(|last| self.signed.contains(&Proposal::Checkpoint(last)) && self.signed.contains(&Proposal::Block(last + 1)))
    }
}

#[test]
fn no_interleaving_of_two_nodes_signs_a_block_beyond_the_slots_checkpoint() {
    let start = World { state: open(Family::V5), wanted: [Some(Proposal::Block(0)); 2], signed: BTreeSet::new() };
    let (mut seen, mut unvisited) = (BTreeSet::new(), vec![start]);
    while let Some(world) = unvisited.pop() {
        assert!(!world.is_slashable(), "the proposer is slashed for {:?}", world.signed);
        if seen.insert((world.wanted, world.signed.clone(), checksummed::to_bytes(&world.state.first.holders))) {
            unvisited.extend([world.after_insert_of(0, "a"), world.after_insert_of(1, "b")].concat());
        }
    }
    assert!(seen.iter().any(|(_, signed, _)| signed.contains(&Proposal::Checkpoint(BLOCKS - 1))), "no slot was finished");
}
