//! Converts protocol values to the JSON that the official client's schemas expect.
//!
//! Source: npm @aztec/stdlib 4.1.2, the `schema` of each class.

use base64::Engine;
use ollin_archiver::StoredBlock;
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::{Fr, fields_to_bytes};
use ollin_protocol::header::{BlockHeader, GasFees, GlobalVariables, TreeSnapshot};
use ollin_protocol::tx::{CONTRACT_CLASS_LOG_FIELDS, ContractClass, ContractInstance, PRIVATE_LOG_FIELDS, Point};
use serde_json::{Value, json};

use crate::call::{MethodResult, list, object, result};

/// Serialises a block with its transaction effects.
///
/// The effects are serialised one at a time, because padding can make them a thousand times larger than they are in the blobs.
pub(super) fn block(block: &StoredBlock, effects: &[TxEffect]) -> MethodResult {
    object([
        ("archive", result(snapshot(&block.archive))),
        ("header", result(header(&block.header))),
        ("body", object([("txEffects", list(effects.iter().map(effect).map(result)))])),
        ("checkpointNumber", result(block.checkpoint)),
        ("indexWithinCheckpoint", result(block.index)),
    ])
}

pub(super) fn header(header: &BlockHeader) -> Value {
    let trees = &header.state.partial;
    json!({
        "lastArchive": snapshot(&header.last_archive),
        "state": {
            "l1ToL2MessageTree": snapshot(&header.state.l1_to_l2_message),
            "partial": {
                "noteHashTree": snapshot(&trees.note_hash),
                "nullifierTree": snapshot(&trees.nullifier),
                "publicDataTree": snapshot(&trees.public_data),
            },
        },
        "spongeBlobHash": header.sponge_blob_hash,
        "globalVariables": globals(&header.global_variables),
        "totalFees": header.total_fees,
        "totalManaUsed": header.total_mana_used,
    })
}

pub(super) fn globals(globals: &GlobalVariables) -> Value {
    json!({
        "chainId": globals.chain_id,
        "version": globals.version,
        "blockNumber": globals.block_number,
        "slotNumber": Fr::from_u64(globals.slot.get()),
        "timestamp": globals.timestamp.to_string(),
        "coinbase": format!("{:#x}", globals.coinbase),
        "feeRecipient": globals.fee_recipient,
        "gasFees": gas_fees(&globals.gas_fees),
    })
}

pub(super) fn effect(effect: &TxEffect) -> Value {
    let writes = effect.public_data_writes.iter().map(|write| json!({ "leafSlot": write.leaf_slot, "value": write.value }));
    let private =
        effect.private_logs.iter().map(|log| json!({ "fields": padded(log, PRIVATE_LOG_FIELDS), "emittedLength": log.len() }));
    let public = effect.public_logs.iter().map(|log| public_log(log.contract_address, &log.fields));
    let classes = effect.contract_class_logs.iter().map(|log| class_log(log.contract_address, &log.fields));
    json!({
        "revertCode": effect.revert_code,
        "txHash": effect.tx_hash,
        "transactionFee": effect.transaction_fee,
        "noteHashes": effect.note_hashes,
        "nullifiers": effect.nullifiers,
        "l2ToL1Msgs": effect.l2_to_l1_messages,
        "publicDataWrites": writes.collect::<Value>(),
        "privateLogs": private.collect::<Value>(),
        "publicLogs": public.collect::<Value>(),
        "contractClassLogs": classes.collect::<Value>(),
    })
}

pub(super) fn public_log(contract: Fr, fields: &[Fr]) -> Value {
    json!({ "contractAddress": contract, "fields": fields })
}

pub(super) fn class_log(contract: Fr, emitted: &[Fr]) -> Value {
    let fields = padded(emitted, CONTRACT_CLASS_LOG_FIELDS);
    json!({ "contractAddress": contract, "fields": { "fields": fields }, "emittedLength": emitted.len() })
}

pub(super) fn gas_fees(fees: &GasFees) -> Value {
    json!({ "feePerDaGas": fees.fee_per_da_gas.to_string(), "feePerL2Gas": fees.fee_per_l2_gas.to_string() })
}

pub(super) fn instance(instance: &ContractInstance, current_class_id: Fr) -> Value {
    let (keys, point) = (&instance.public_keys, |key: Point| format!("0x{}", hex::encode(fields_to_bytes(&[key.x, key.y]))));
    json!({
        "version": 1,
        "salt": instance.salt,
        "deployer": instance.deployer,
        "currentContractClassId": current_class_id,
        "originalContractClassId": instance.original_class_id,
        "initializationHash": instance.initialization_hash,
        "publicKeys": {
            "masterNullifierPublicKey": point(keys.nullifier),
            "masterIncomingViewingPublicKey": point(keys.incoming_viewing),
            "masterOutgoingViewingPublicKey": point(keys.outgoing_viewing),
            "masterTaggingPublicKey": point(keys.tagging),
        },
        "address": instance.address,
    })
}

/// Converts a contract class to JSON. Its lists of private and utility functions are always empty, because a replica does not
/// store the functions that are published separately from their class.
pub(super) fn class(class: &ContractClass) -> Value {
    json!({
        "version": 1,
        "id": class.id,
        "artifactHash": class.artifact_hash,
        "packedBytecode": buffer(&class.packed_bytecode),
        "privateFunctionsRoot": class.private_functions_root,
        "privateFunctions": [],
        "utilityFunctions": [],
    })
}

pub(super) fn buffer(bytes: &[u8]) -> String {
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

pub(super) fn selector(selector: u32) -> String {
    format!("{selector:#010x}")
}

/// Removes the `null` members of a JSON object. Most official schemas accept an absent member but reject `null`.
pub(super) fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, member| !member.is_null());
    }
    object
}

pub(super) fn snapshot(tree: &TreeSnapshot) -> Value {
    json!({ "root": tree.root, "nextAvailableLeafIndex": tree.next_available_leaf_index })
}

fn padded(fields: &[Fr], width: usize) -> Vec<Fr> {
    fields.iter().copied().chain(std::iter::repeat(Fr::ZERO)).take(width).collect()
}
