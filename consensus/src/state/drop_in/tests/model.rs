//! A model test that explores every order of events for two official nodes and two message hashes for one duty. It runs the real
//! state machine.
//!
//! A change of leader is modelled by its effect on a request, which is applied late, twice or never, with or without a response.
//! A crash is modelled as a node that starts over while its earlier requests and its signer call are still in flight.

use std::collections::BTreeSet;

use super::{duty, execute, hold, open, record, word};
use crate::primitives::checksummed;
use crate::state::command::Command;
use crate::state::holder::{HoldRequest, HolderToken};
use crate::state::rollup_state::RollupKey::First;
use crate::state::{Family, ReplicatedState, RollupState};

const SLOT: u64 = 9;
/// The lock tokens of the three claims (SQL inserts) in the model. Each of the two official nodes makes one claim, and the third
/// is a node's retry after a crash, a failure or a poll.
const TOKENS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone)]
struct World {
    state: ReplicatedState,
    inserts: Vec<Insert>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Insert {
    hash: u8,
    replaces: Option<HolderToken>,
    progress: Progress,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    Asked,
    /// The node was granted the duty and has sent the SQL update with its signature.
    Signed,
    /// The node was granted the duty, but has sent an SQL delete to give it back. Its signer may have signed anyway.
    Failed,
}

impl World {
    fn successors(&self) -> Vec<Self> {
        let mut next = Vec::new();
        if self.inserts.len() < TOKENS.len() {
            // A lagging replica may treat any earlier claim as the unresponsive holder to replace.
            for replaces in TOKENS[..self.inserts.len()].iter().map(|token| Some(word(token))).chain([None]) {
                let asked = |hash| Insert { hash, replaces: replaces.clone(), progress: Progress::Asked };
                next.extend([1, 2].map(|hash| self.after(|world| world.inserts.push(asked(hash)))));
            }
        }
        next.extend((0..self.inserts.len()).flat_map(|number| self.deliveries(number)));
        next
    }

    /// Returns all states that can result if a request of claim `number` is applied now.
    fn deliveries(&self, number: usize) -> Vec<Self> {
        let Insert { hash, replaces, progress } = self.inserts[number].clone();
        let mut unanswered = self.clone();
        let is_granted = unanswered.state.hold(First, &HoldRequest { replaces, ..hold(SLOT, hash, TOKENS[number]) }, 0).is_ok();
        let applied = |command| vec![self.after(|world| drop(execute(&mut world.state, command)))];
        let mut next = match progress {
            Progress::Asked if is_granted => [Progress::Signed, Progress::Failed]
                .map(|told| unanswered.after(|world| world.inserts[number].progress = told))
                .into(),
            Progress::Asked => Vec::new(),
            Progress::Signed => applied(record(SLOT, hash)),
            Progress::Failed => applied(Command::GiveBack { duty: duty(SLOT), token: word(TOKENS[number]) }),
        };
        next.push(unanswered);
        next
    }

    fn after(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut world = self.clone();
        change(&mut world);
        world
    }

    fn check(mut self) {
        let told = self.inserts.iter().filter(|insert| insert.progress != Progress::Asked);
        assert!(told.map(|insert| insert.hash).collect::<BTreeSet<_>>().len() <= 1, "two hashes were signed");
        let (state, duty) = (&mut self.state, duty(SLOT));
        let hash = state.first.guard.bound(&duty).map_or(1, |bound| bound.root.get()[0]);
        let rescue = HoldRequest { replaces: state.first.holders.token(&duty).cloned(), ..hold(SLOT, hash, "z") };
        assert_ne!(
            state.hold(First, &rescue, 0).is_ok(),
            state.first.signatures.of(&duty).is_some(),
            "a duty is signed or can be taken over"
        );
    }
}

#[test]
fn lost_or_repeated_drop_in_requests_never_cause_double_signing_or_a_stuck_duty() {
    let (mut seen, mut open) = (BTreeSet::new(), vec![World { state: open(Family::V5), inserts: Vec::new() }]);
    while let Some(world) = open.pop() {
        let RollupState { holders, signatures, guard, .. } = &world.state.first;
        if seen.insert((world.inserts.clone(), checksummed::to_bytes(&(holders, signatures, guard.encode())))) {
            open.extend(world.successors());
            world.check();
        }
    }
    println!("{} states", seen.len());
    assert!(
        seen.iter()
            .any(|(inserts, _)| inserts.iter().filter(|insert| insert.progress == Progress::Signed).count() == TOKENS.len())
    );
}
