//! Tests the stateless validation of transactions from another replica. The error messages that wallets see are tested elsewhere,
//! by the `follower` scenario, which compares them with an official node's.

use ollin_dev_l1::test_transaction;

use super::*;

const FORM: StatelessValidator = StatelessValidator { chain_id: 31_337, rollup_version: 7 };

#[test]
fn a_transaction_whose_contents_do_not_match_its_hash_is_refused() {
    let tx = test_transaction(7, 1);
    let bytes = tx.to_bytes();
    assert_eq!(*FORM.read(&bytes).unwrap(), tx);
    // The proof's bytes are not changed, because the hash does not cover them.
    for index in (31..32 + tx.data.size()).step_by(997) {
        let mut changed = bytes.clone();
        changed[index] ^= 1;
        assert!(FORM.read(&changed).is_err(), "byte {index}");
    }
    let renamed = Tx { hash: test_transaction(7, 2).hash, ..tx };
    assert_eq!(FORM.read(&renamed.to_bytes()).unwrap_err().to_string(), "Incorrect tx hash");
}

#[test]
fn stateless_validation_refuses_a_wrong_rollup_version_and_an_oversized_transaction() {
    let refusal = |bytes: &[u8]| FORM.read(bytes).unwrap_err().to_string();
    assert_eq!(refusal(&test_transaction(8, 1).to_bytes()), "Incorrect rollup version");
    assert_eq!(refusal(&vec![0; MAX_TX_BYTES + 1]), "Transaction size above size limit");
}
