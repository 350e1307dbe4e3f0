//! Observes the frames of the replica under test on the simulated network, and damages a snapshot on its way to that replica.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ollin_consensus::simulation::FrameAssertions;
use ollin_consensus::state::ReplicatedState;
use parking_lot::Mutex;

use super::run_event::{RunEvent, SentVote};
use super::scripted_run::{Bit, SUBJECT, record_event};
use crate::simulation::HostId;
use crate::simulation::network::{FrameEvent, SimulatedNetwork};

const MAX_ONE_WAY_DELAY: Duration = Duration::from_millis(2);
const SUBJECT_HOST: HostId = HostId(SUBJECT.get());

/// The observer of the frames that the replica under test sends and receives.
#[derive(Default)]
pub(super) struct SubjectFrames {
    /// The bit to flip in the next snapshot that reaches the replica.
    pub(super) damage: Mutex<Option<Bit>>,
    /// The log index up to which the replica last reported its log as durable.
    pub(super) acknowledged: Mutex<Option<u64>>,
}

impl SubjectFrames {
    /// Creates a network with this observer.
    pub(super) fn network(self: Arc<Self>) -> SimulatedNetwork {
        SimulatedNetwork::observed(MAX_ONE_WAY_DELAY, move |event| match event {
            FrameEvent::Request(SUBJECT_HOST, frame) => self.record_outgoing(FrameAssertions::from_request(frame)),
            FrameEvent::Response(SUBJECT_HOST, frame) => self.record_outgoing(FrameAssertions::from_response(frame)),
            FrameEvent::Snapshot(SUBJECT_HOST, frame) => *frame = self.pass_snapshot(frame),
            FrameEvent::Request(..) | FrameEvent::Response(..) | FrameEvent::Snapshot(..) => {}
        })
    }

    /// Records the vote and the durable log index in a frame that the replica is about to send.
    fn record_outgoing(&self, assertions: Option<FrameAssertions>) {
        let Some(FrameAssertions { vote, last }) = assertions else { return };
        *self.acknowledged.lock() = last;
        if let Some((term, candidate)) = vote {
            record_event(&RunEvent::Voted(SentVote { term, candidate }));
        }
    }

    /// Records in the event file that the snapshot at the end of `frame` is being sent. Returns the frame, with one bit of the
    /// snapshot flipped if the test injects that fault.
    fn pass_snapshot(&self, frame: &Bytes) -> Bytes {
        let start = (0..frame.len()).find(|at| ReplicatedState::decode(&frame[*at..]).is_ok());
        let mut frame = frame.to_vec();
        let snapshot = &mut frame[start.expect("a frame with a snapshot ends with a state")..];
        record_event(&RunEvent::Sent { bytes: snapshot.len() });
        if let Some(bit) = self.damage.lock().take() {
            assert!(bit.flip(snapshot), "the snapshot has no bit {bit}");
        }
        frame.into()
    }
}
