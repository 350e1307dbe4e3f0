//! Fuzzes the conversion of the official signers' table with malformed rows.

use ollin_fuzz::Fuzz;

use super::tests::signed;
use super::*;

/// Fuzzes the conversion of `validator_duties` rows, and checks that a duty is bound only to a root that the row's signature
/// proves. Each line of the fuzz input holds the columns of one row.
#[test]
fn a_fuzzed_duty_table_imports_only_roots_proven_by_a_signature() {
    let hash = B256::repeat_byte(3);
    let rows = [
        signed("ATTESTATION", 9, hash, eip191(hash)),
        OfficialDutyRow { block_index: 2, ..signed("BLOCK_PROPOSAL", 9, hash, eip191(hash)) },
        signed("SLASHING_VOTE", 8, hash, SigningRoot::new(hash)),
        OfficialDutyRow { signature: None, ..signed("GOVERNANCE_VOTE", 12, hash, SigningRoot::new(hash)) },
    ];
    let line = |row: &OfficialDutyRow| {
        let OfficialDutyRow { validator_address, slot, block_index, duty_type, message_hash, signature } = row;
        format!("{validator_address} {slot} {block_index} {duty_type} {message_hash} {}\n", signature.as_deref().unwrap_or("-"))
    };
    let seeds = rows.iter().map(line).chain([rows.iter().map(line).collect()]).map(String::into_bytes);
    let words = ["CHECKPOINT_PROPOSAL", "ATTESTATIONS_AND_SIGNERS", " -1 ", " 9223372036854775807 ", "0x"];
    Fuzz::new("official-table").seeds(seeds).dictionary(&words).max_input_bytes(4096).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let row = |line: &str| {
            let mut columns = line.split(' ');
            Some(OfficialDutyRow {
                validator_address: columns.next()?.to_owned(),
                slot: columns.next()?.parse().ok()?,
                block_index: columns.next()?.parse().ok()?,
                duty_type: columns.next()?.to_owned(),
                message_hash: columns.next()?.to_owned(),
                signature: columns.next().filter(|text| *text != "-").map(str::to_owned),
            })
        };
        let read: Vec<OfficialDutyRow> = text.lines().filter_map(row).collect();
        let lines = read.iter().map(|row| (row.validator_address.clone(), row.slot)).collect();
        let table = OfficialDutyTable { rollup: Address::repeat_byte(0xcc), stop_lines: lines, rows: read };
        let Ok((file, unproven)) = table.to_interchange(31337) else { return };
        assert_eq!(Interchange::parse(file.to_json().as_bytes()).unwrap(), file);
        assert_eq!(file.duties().len() + unproven, table.rows.len());
        // The fuzzer does not have the private key, so only the roots signed in the seed rows may be bound.
        let proven = [*eip191(hash).get(), hash];
        assert!(file.duties().values().all(|root| proven.contains(root.get())), "{file:?}");
    });
}
