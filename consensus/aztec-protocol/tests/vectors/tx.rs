//! Tests transactions and the contracts that they publish against vectors from the official packages. See `fixtures/README.md`.

use std::assert_matches;

use alloy_primitives::B256;
use ollin_protocol::field::{FIELD_BYTES, Fr};
use ollin_protocol::header::ByteReadError;
use ollin_protocol::tx::{
    Calldata, ContractClass, ContractClassError, ContractInstance, Gas, GasSettings, KernelEnd, KernelOutput, Tx, TxError,
    bytecode_commitment,
};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::compact::expand_hex;
use crate::fixture::*;

#[test]
fn transactions_and_contracts_are_decoded_and_hashed_as_by_the_official_node() {
    let mut vectors = Fixture::open("tx.json");
    vectors.each("transactions", transaction);
    vectors.each("gasFees", gas_fee);
    vectors.each("calldata", |entry| {
        let calldata = Calldata { values: frs(&entry["values"]), hash: fr(&entry["hash"]) };
        assert_eq!(Calldata::new(calldata.values.clone()), calldata);
    });
    vectors.each("contractInstances", contract_instance);
    let transactions = vectors.at("transactions");
    vectors.each("contractClasses", |entry| {
        let published = list(&transactions).iter().find(|transaction| transaction["name"] == entry["transaction"]).unwrap();
        contract_class(entry, &Tx::from_bytes(&expand_hex(&published["bytes"])).unwrap());
    });
    vectors.each("bytecodeCommitments", |entry| {
        let code: Vec<u8> = (0..count(&entry["length"])).map(|index| (index * 7 + 1).to_le_bytes()[0]).collect();
        match &entry["commitment"] {
            Value::Null => assert_eq!(bytecode_commitment(&code), Err(ContractClassError::BytecodeTooLong)),
            commitment => assert_eq!(bytecode_commitment(&code).unwrap(), fr(commitment)),
        }
    });
    vectors.finish(&["about"]);
}

fn sha256(bytes: &[u8]) -> B256 {
    B256::from_slice(&Sha256::digest(bytes))
}

fn gas(value: &Value) -> Gas {
    Gas { da_gas: integer(&value["daGas"]).to(), l2_gas: integer(&value["l2Gas"]).to() }
}

fn transaction(entry: &Value) {
    let written = expand_hex(&entry["bytes"]);
    let tx = Tx::from_bytes(&written).unwrap();
    assert!(tx.to_bytes() == written, "the transaction is written otherwise");
    assert_eq!((tx.size(), written.len()), (count(&entry["size"]), count(&entry["size"])));
    assert_eq!(tx.data.tx_hash().get(), fr(&entry["hash"]));
    assert_eq!(tx.data.tx_hash(), tx.hash);
    assert_eq!(tx.data.to_fields().len(), count(&entry["publicInputs"]));

    let json = serde_json::to_string(&tx).unwrap();
    assert_eq!(sha256(json.as_bytes()), word(&entry["jsonSha256"]));
    assert!(serde_json::from_str::<Tx>(&json).unwrap() == tx, "the transaction is read otherwise from JSON");

    let calls = match &tx.data.end {
        KernelEnd::Rollup(_) => 0,
        KernelEnd::Public(part) => part.calls().inspect(|call| assert_calldata(&tx, call.calldata_hash)).count(),
    };
    assert_eq!(calls, count(&entry["publicCalls"]));
    assert_eq!(tx.data.nullifiers().count(), count(&entry["nullifiers"]));
    assert_eq!(tx.data.private_logs().count(), count(&entry["privateLogs"]));
    assert_eq!(tx.data.contract_class_logs().count(), count(&entry["contractClassLogs"]));
    assert_eq!(tx.data.constants.anchor.hash(), fr(&entry["anchorHash"]));
    assert_eq!(tx.data.fee_payer, fr(&entry["feePayer"]));
    assert_eq!(tx.data.expiry.timestamp(), number(&entry["expirationTimestamp"]));
    assert_eq!(tx.data.gas_used, gas(&entry["gasUsed"]));
    let settings = &tx.data.constants.gas_settings;
    assert_eq!(settings.gas_limits, gas(&entry["gasLimits"]));
    assert_eq!(settings.max_fees_per_gas, gas_fees(&entry["maxFeesPerGas"]));
    assert_eq!(settings.fee_limit(), fr(&entry["feeLimit"]));

    refuses_wrong_flags_and_counts(&tx, &written);
    refuses_other_lengths(&written, Tx::from_bytes);
    refuses_other_lengths(&tx.data.to_bytes(), KernelOutput::from_bytes);
}

/// Checks that a transaction is rejected if a flag or a count does not match the data that follows.
fn refuses_wrong_flags_and_counts(tx: &Tx, written: &[u8]) {
    let with = |offset: usize, bytes: &[u8]| {
        let mut lie = written.to_vec();
        lie[offset..offset + bytes.len()].copy_from_slice(bytes);
        Tx::from_bytes(&lie)
    };
    let data = FIELD_BYTES;
    assert_eq!(with(data, &[2]), Err(TxError::Flag(2)));
    let proof = data + tx.data.size();
    let answer = with(proof, &1934_u32.to_be_bytes()).unwrap_err().to_string();
    assert_eq!(answer, "Invalid ChonkProof length: 1934");
    if let Some(last) = tx.calldata.last() {
        let count = written.len() - (last.values.len() + 1) * FIELD_BYTES - 4;
        assert_matches!(with(count, &u32::MAX.to_be_bytes()), Err(TxError::Read(ByteReadError::Truncated { .. })));
    }
}

fn assert_calldata(tx: &Tx, hash: Fr) {
    assert_eq!(Calldata::hash_of(tx.calldata_of(hash)), hash);
}

fn gas_fee(entry: &Value) {
    let settings = GasSettings {
        max_fees_per_gas: gas_fees(&entry["maxFeesPerGas"]),
        max_priority_fees_per_gas: gas_fees(&entry["maxPriorityFeesPerGas"]),
        ..GasSettings::default()
    };
    match (settings.effective_fees(&gas_fees(&entry["blockFees"])), &entry["effectiveFees"]) {
        (Err(_), Value::Null) => {}
        (Ok(fees), effective) => {
            assert_eq!(fees, gas_fees(effective));
            assert_eq!(gas(&entry["gasUsed"]).fee(&fees), fr(&entry["fee"]));
        }
        (Err(refusal), _) => panic!("{refusal}"),
    }
}

fn contract_instance(entry: &Value) {
    match ContractInstance::from_log(&frs(&entry["fields"])) {
        Err(_) => assert_eq!(entry["refused"], true),
        Ok(None) => assert_eq!(entry["published"], false),
        Ok(Some(instance)) => {
            assert_eq!(instance.address, fr(&entry["address"]));
            assert_eq!(instance.deployer, fr(&entry["deployer"]));
            assert_eq!(instance.public_keys.hash(), fr(&entry["publicKeysHash"]));
            assert_eq!(instance.derive_address(), entry["derivedAddress"].as_str().map(|address| address.parse().unwrap()));
        }
    }
}

fn contract_class(entry: &Value, tx: &Tx) {
    let [log] = tx.contract_class_logs.as_slice() else { panic!("{} logs", tx.contract_class_logs.len()) };
    let registry = tx.data.contract_class_logs().next().unwrap().contract_address;
    let class = ContractClass::from_log(registry, log.items()).unwrap().unwrap();
    assert_eq!(class.id, fr(&entry["id"]));
    assert_eq!(class.artifact_hash, fr(&entry["artifactHash"]));
    assert_eq!(class.private_functions_root, fr(&entry["privateFunctionsRoot"]));
    assert_eq!(class.packed_bytecode.len(), count(&entry["bytecodeLength"]));
    assert_eq!(sha256(&class.packed_bytecode), word(&entry["bytecodeSha256"]));

    assert_eq!(ContractClass::from_log(Fr::from_u64(2), log.items()), Ok(None), "another contract publishes no classes");
    let mut fields = log.items().to_vec();
    fields[3] = Fr::ZERO;
    assert_matches!(ContractClass::from_log(registry, &fields), Err(ContractClassError::Id { .. }));
    fields.clone_from_slice(log.items());
    fields[2] = Fr::from_u64(2);
    assert_eq!(ContractClass::from_log(registry, &fields), Err(ContractClassError::Version(Fr::from_u64(2))));
}
