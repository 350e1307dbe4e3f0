//! Fuzz tests for the companion's parsing of frames from a node and from a replica.

use std::assert_matches;

use ollin_fuzz::Fuzz;

use super::frame::{RequestScan, find_request, find_response};
use super::tests::{error, frame, ready};
use crate::database::MAX_FRAME_BYTES;
use crate::database::fuzz::{BIND_ALLOCATION_BYTES, answers_of_a_replica, statement_frames};

/// Checks that a replica sends at most one response per request. A second response would stay on the connection, and be mistaken
/// for the response to the next request.
#[test]
fn a_replica_sends_at_most_one_response_to_a_fuzzed_request() {
    Fuzz::new("companion-request").seeds(statement_frames()).base_memory_bytes(BIND_ALLOCATION_BYTES).run(|bytes| {
        let Ok(RequestScan::Whole(size)) = find_request(bytes) else { return };
        assert!(size <= MAX_FRAME_BYTES && find_request(&bytes[..size - 1]).is_ok_and(|start| start == RequestScan::Partial));
        let answers = answers_of_a_replica(&bytes[..size]);
        assert!(find_response(&answers).unwrap().is_none_or(|end| end.bytes == answers.len()));
    });
}

#[test]
fn the_end_of_a_postgres_response_is_found_regardless_of_trailing_bytes() {
    let seeds =
        [[frame(b'C', b"UPDATE 1\0"), ready()].concat(), [error("ERROR", "57P03"), ready()].concat(), error("FATAL", "28P01")];
    Fuzz::new("companion-answer").seeds(seeds).run(|bytes| {
        let Ok(Some(end)) = find_response(bytes) else { return };
        assert_matches!(find_response(&bytes[..end.bytes - 1]), Ok(None));
        assert_eq!(find_response(&bytes[..end.bytes]).ok().flatten(), Some(end));
    });
}
