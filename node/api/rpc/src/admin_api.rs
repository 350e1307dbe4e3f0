//! The official `nodeAdmin_*` JSON-RPC methods. A method that Ollin does not support returns an error that says what to do instead.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/interfaces/aztec-node-admin.ts`.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_schema::{AdminCommand, CommandReply, OffenceRounds, VotePolicyChange};
use serde_json::{Map, Value};

use crate::call::{IntegerParam, MethodError, MethodResult, Params, result};
use crate::envelope::Api;
use crate::port::AdminViews;
use crate::server::command;

/// The maximum number of characters of a caller's text that an error repeats.
const MAX_QUOTED_CHARS: usize = 64;

/// A JSON-RPC method of the admin port.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AdminMethod {
    GetConfig,
    SetConfig,
    GetSlashOffenses,
    /// The method is not supported, and fails with this message.
    Unsupported(&'static str),
}

/// The JSON-RPC API of the admin port, served from `AdminViews`.
pub(crate) struct AdminApi<'a>(pub(crate) &'a AdminViews);

impl Api for AdminApi<'_> {
    type Method = AdminMethod;

    fn find(&self, namespace: &str, name: &str) -> Option<AdminMethod> {
        if namespace != "nodeAdmin" {
            return None;
        }
        Some(match name {
            "getConfig" => AdminMethod::GetConfig,
            "setConfig" => AdminMethod::SetConfig,
            "getSlashOffenses" => AdminMethod::GetSlashOffenses,
            "getSlashPayloads" => {
                AdminMethod::Unsupported("Tally slashing has no slash payloads: call nodeAdmin_getSlashOffenses")
            }
            "reloadKeystore" => {
                AdminMethod::Unsupported("The keystore is read only at the start: restart the replicas one by one")
            }
            "pauseSync" | "resumeSync" | "startSnapshotUpload" => {
                AdminMethod::Unsupported("Syncing is never paused: `ollin archive save` makes a backup of a running replica")
            }
            "rollbackTo" => AdminMethod::Unsupported(
                "The archive follows L1 and is not rolled back: restore a backup of `ollin archive save`, or move the archive away",
            ),
            _ => return None,
        })
    }

    async fn call(&self, method: AdminMethod, params: Params) -> MethodResult {
        match method {
            AdminMethod::GetConfig => result((self.0.config)()),
            AdminMethod::SetConfig => {
                let change = policy_change(&params.get(0)?).map_err(|message| MethodError::Param { position: 0, message })?;
                self.execute(|reply| AdminCommand::SetVotePolicy { change, reply }).await.map(|()| None)
            }
            AdminMethod::GetSlashOffenses => {
                let rounds = offence_rounds(&params)?;
                result(self.execute(|reply| AdminCommand::ListOffences { rounds, reply }).await?)
            }
            AdminMethod::Unsupported(message) => Err(MethodError::Refused(message.to_owned())),
        }
    }
}

impl AdminApi<'_> {
    async fn execute<T>(&self, command: impl FnOnce(CommandReply<T>) -> AdminCommand) -> Result<T, MethodError> {
        let outcome = command::outcome(&self.0.commands, command, "it is safe to call again").await;
        outcome.map_err(|(_, refused)| MethodError::Refused(refused.message))
    }
}

/// Reads the parameter of `setConfig`. It refuses the whole call if any key is not part of the vote policy, because the other
/// settings are each replica's own and would be lost at its next start.
fn policy_change(config: &Map<String, Value>) -> Result<VotePolicyChange, String> {
    let mut change = VotePolicyChange::default();
    for (key, value) in config {
        match key.as_str() {
            "governanceProposerPayload" => change.governance_payload = Some(address(key, value)?),
            "slashValidatorsAlways" => change.slash_always = Some(addresses(key, value)?),
            "slashValidatorsNever" => change.slash_never = Some(addresses(key, value)?),
            _ => {
                return Err(format!(
                    "Nothing was changed, because {} cannot be set here. Only governanceProposerPayload, slashValidatorsAlways and \
                     slashValidatorsNever can: change any other setting in the environment, and restart the replicas one by one",
                    quoted(&Value::from(key.as_str()))
                ));
            }
        }
    }
    Ok(change)
}

fn addresses(key: &str, value: &Value) -> Result<BTreeSet<Address>, String> {
    let list = value.as_array().ok_or_else(|| format!("{key} is {}, expected an array of addresses, or []", quoted(value)))?;
    list.iter().map(|item| address(key, item)).collect()
}

/// Reads an address. One that is written in mixed case must have a valid EIP-55 checksum, which catches typing errors.
fn address(key: &str, value: &Value) -> Result<Address, String> {
    let text = value.as_str().unwrap_or_default();
    let (Some(digits), Ok(address)) = (text.strip_prefix("0x"), text.parse::<Address>()) else {
        return Err(format!("{key} has {}, expected an address of 0x and 40 hex digits", quoted(value)));
    };
    let is_one_case = digits == digits.to_ascii_lowercase() || digits == digits.to_ascii_uppercase();
    if is_one_case || address.to_checksum(None) == text {
        return Ok(address);
    }
    Err(format!("{key} has {text}, whose checksum (EIP-55) is wrong: check it, or write it in lower case"))
}

fn quoted(value: &Value) -> String {
    value.to_string().chars().take(MAX_QUOTED_CHARS).collect()
}

fn offence_rounds(params: &Params) -> Result<OffenceRounds, MethodError> {
    match params.0.first().and_then(Value::as_str) {
        Some("all") => Ok(OffenceRounds::All),
        Some("current") => Ok(OffenceRounds::Current),
        _ => params.get(0).map(|IntegerParam(round)| OffenceRounds::One(round)).map_err(|_| MethodError::Param {
            position: 0,
            message: "Expected the number of a round, \"all\" or \"current\"".to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const CHECKSUMMED: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";

    fn read(config: &Value) -> Result<VotePolicyChange, String> {
        policy_change(config.as_object().unwrap())
    }

    #[test]
    fn set_config_takes_the_three_keys_of_the_vote_policy() {
        let address: Address = CHECKSUMMED.parse().unwrap();
        let config = json!({"governanceProposerPayload": CHECKSUMMED, "slashValidatorsNever": [CHECKSUMMED.to_lowercase()]});
        let expected =
            VotePolicyChange { governance_payload: Some(address), slash_always: None, slash_never: Some([address].into()) };
        assert_eq!(read(&config), Ok(expected));
        assert_eq!(read(&json!({"slashValidatorsAlways": []})).unwrap().slash_always, Some(BTreeSet::new()));
    }

    #[test]
    fn set_config_refuses_the_whole_call_for_an_unsupported_key_or_invalid_value() {
        let cases = [
            (json!({"governanceProposerPayload": CHECKSUMMED, "minTxsPerBlock": 0}), "\"minTxsPerBlock\" cannot be set here"),
            (json!({"governanceProposerPayload": null}), "has null, expected an address"),
            (json!({"governanceProposerPayload": &CHECKSUMMED[2..]}), "expected an address"),
            (json!({"governanceProposerPayload": CHECKSUMMED.replace("Fd6", "FD6")}), "checksum"),
            (json!({"slashValidatorsAlways": CHECKSUMMED}), "expected an array"),
            (json!({"slashValidatorsNever": [CHECKSUMMED, "x".repeat(1 << 20)]}), "expected an address"),
        ];
        for (config, expected) in cases {
            let refusal = read(&config).unwrap_err();
            assert!(refusal.contains(expected) && refusal.len() < 400, "{refusal}");
        }
    }

    #[test]
    fn the_offence_round_parameter_accepts_a_number_or_the_words_all_and_current() {
        let rounds = |value: Value| offence_rounds(&Params(vec![value])).ok();
        assert_eq!([json!(7), json!("7")].map(rounds), [Some(OffenceRounds::One(7)); 2]);
        assert_eq!([json!("all"), json!("current")].map(rounds), [Some(OffenceRounds::All), Some(OffenceRounds::Current)]);
        assert_eq!([json!("ALL"), json!(-1), Value::Null].map(rounds), [None; 3]);
    }
}
