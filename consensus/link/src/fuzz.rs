//! Fuzz tests for parsing cluster files and envelopes.

use bytes::Bytes;
use ollin_fuzz::Fuzz;
use ollin_protocol::units::ReplicaId;

use crate::{ClusterFile, MemberKind, ReplicaAddress, ServiceEnvelope};

#[test]
fn a_cluster_file_that_is_accepted_has_distinct_members() {
    let replica = |id: u64| ReplicaAddress {
        id: ReplicaId::new(id),
        address: format!("127.0.0.1:{id}"),
        fingerprint: format!("{id:064x}"),
        kind: if id == 3 { MemberKind::Witness } else { MemberKind::Full },
    };
    let file =
        ClusterFile { cluster_id: "00112233445566778899aabbccddeeff".to_owned(), replicas: (1..=3).map(replica).collect() };
    let seeds = [serde_json::to_vec(&file).unwrap(), serde_json::to_vec_pretty(&file).unwrap()];
    Fuzz::new("cluster-file").seeds(seeds).dictionary(&["\"kind\":\"witness\"", "\"id\":", "\"replicas\":["]).run(|bytes| {
        let Ok(file) = ClusterFile::parse(bytes, String::new()) else { return };
        assert_eq!(ClusterFile::parse(&serde_json::to_vec(&file).unwrap(), String::new()).unwrap(), file);
        assert_eq!(file.members().unwrap().len(), file.replicas.len());
    });
}

#[test]
fn a_decoded_service_envelope_encodes_to_the_same_bytes() {
    Fuzz::new("envelope").seeds([vec![7; 17], vec![1; 40]]).run(|bytes| {
        let read = ServiceEnvelope::decode(&Bytes::copy_from_slice(bytes));
        assert_eq!(read.map(|envelope| envelope.encode()).as_deref(), Some(bytes).filter(|bytes| bytes.len() > 16));
    });
}
