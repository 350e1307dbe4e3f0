//! Fuzz tests for frame decoding. A peer with a member's certificate can send arbitrary bytes, while other peers are rejected
//! before decoding.

use ollin_fuzz::Fuzz;

use super::frame::{AppendRequestBody, FrameRequest, FrameResponse, ReplicaFrame};
use super::samples::{frame, requests, responses};
use super::server::decode_snapshot;
use super::validation;
use crate::fuzz::{check_sealed, members};
use crate::primitives::chain::EntryHash;
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::state::entry::LogEntry;
use crate::transport::admission::{CertificateReport, CertificateStatus};

#[test]
fn a_fuzzed_request_frame_that_decodes_survives_a_round_trip_and_causes_no_panic() {
    Fuzz::new("request").seeds(requests().into_iter().map(|request| frame(request).encode().to_vec())).run(|bytes| {
        let Ok(frame) = ReplicaFrame::<FrameRequest>::decode(bytes) else { return };
        let written = frame.encode();
        assert_eq!(ReplicaFrame::<FrameRequest>::decode(&written).unwrap().encode(), written);
        let plausible = validation::request(&frame).is_ok();
        if let FrameRequest::Append(AppendRequestBody { vote, prev, entries, .. }) = frame.body {
            let _ = vote.into_raft();
            let first = prev.map_or(0, |(_, index)| index.saturating_add(1));
            let follow = (first..).zip(&entries).all(|(index, entry)| entry.index == index && entry.term <= vote.term);
            assert!(!plausible || follow);
            for entry in entries {
                let chain = entry.chain_after(EntryHash::default());
                let Ok(raft) = entry.into_raft() else { continue };
                assert_eq!(LogEntry::from(&raft).chain_after(EntryHash::default()), chain);
            }
        } else if let FrameRequest::Snapshot { state, .. } = frame.body {
            drop(decode_snapshot(state));
        }
    });
}

#[test]
fn a_fuzzed_response_frame_that_decodes_survives_a_round_trip() {
    Fuzz::new("response").seeds(responses().into_iter().map(|response| frame(response).encode().to_vec())).run(|bytes| {
        let Ok(frame) = ReplicaFrame::<FrameResponse>::decode(bytes) else { return };
        let written = frame.encode();
        assert_eq!(ReplicaFrame::<FrameResponse>::decode(&written).unwrap().encode(), written);
        let _ = validation::response(&frame);
        if let FrameResponse::Refused(refused) = &frame.body {
            assert!(!refused.to_string().is_empty());
        }
        if let FrameResponse::RollCall(seen) = frame.body {
            let _ = seen.membership.into_raft();
        }
    });
}

#[test]
fn a_fuzzed_certificate_report_that_decodes_survives_a_round_trip() {
    let certificate_statuses = [
        CertificateStatus::Stranger,
        CertificateStatus::Member { id: RaftId::new(1), open: true },
        CertificateStatus::Retired { id: RaftId::new(2), index: 9 },
    ];
    let seeds = certificate_statuses.map(|certificate_status| {
        checksummed::to_bytes(&CertificateReport {
            cluster: [7; 16],
            has_log: true,
            certificate_status,
            members: members(),
            set_by: Some((1, 1)),
        })
    });
    Fuzz::new("testimony").seeds(seeds).run(check_sealed::<CertificateReport>);
}
