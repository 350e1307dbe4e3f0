//! The JSON-RPC methods for contracts and their functions.

use ollin_execution::{AllowListEntry, AllowListTarget, protocol_class, protocol_instance};
use serde_json::{Value, json};

use super::{ChainApi, MAX_QUERY_ITEMS, json};
use crate::call::{MethodResult, Params, optional, result};

impl ChainApi {
    pub(super) fn get_contract(&self, params: &Params) -> MethodResult {
        let address = params.get(0)?;
        let Some(instance) = self.archiver.contract_instance(address)?.or_else(|| protocol_instance(address)) else {
            return Ok(None);
        };
        let now =
            self.archiver.block(self.archiver.latest()?.state.block())?.map_or(0, |tip| tip.header.global_variables.timestamp);
        let upgraded = self.archiver.contract_update(address)?.and_then(|update| update.class_at(now));
        result(json::instance(&instance, upgraded.unwrap_or(instance.original_class_id)))
    }

    pub(super) fn get_contract_class(&self, params: &Params) -> MethodResult {
        let id = params.get(0)?;
        optional(self.archiver.contract_class(id)?.or_else(|| protocol_class(id)).as_ref().map(json::class))
    }

    pub(super) fn get_allowed_public_setup(&self, _: &Params) -> MethodResult {
        result(self.mempool.pool().runtime().allow_list().entries().map(allowed).collect::<Value>())
    }

    /// Handles `node_registerContractFunctionSignatures` by validating the signatures and discarding them. Official nodes use
    /// them only to name functions in their log output, and a replica does not log calls.
    pub(super) fn register_contract_function_signatures(&self, params: &Params) -> MethodResult {
        params.items::<String>(0, MAX_QUERY_ITEMS).map(|_| None)
    }
}

fn allowed(entry: &AllowListEntry) -> Value {
    let (kind, name) = match entry.target {
        AllowListTarget::Instance(address) => ("address", address),
        AllowListTarget::Class(id) => ("classId", id),
    };
    json::without_nulls(json!({
        kind: name,
        "selector": json::selector(entry.selector),
        "calldataLength": entry.calldata_fields,
        "onlySelf": entry.only_self.then_some(true),
        "rejectNullMsgSender": entry.rejects_null.then_some(true),
    }))
}
