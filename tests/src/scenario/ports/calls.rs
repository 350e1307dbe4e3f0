//! Checks which JSON-RPC calls the signer port accepts and rejects.

use std::collections::BTreeSet;

use alloy::primitives::{Address, B256, eip191_hash_message};
use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::probe::PortProbe;
use crate::drop_in::{
    SignerClient, SignerRpcError, SigningOutcome, TestDuty, TestDutyKind, attester, digest, new_lock_token, signer_of, statement,
};

/// The replica that has the setting `OLLIN_ALLOW_ETH_SIGN`.
pub(super) const ETH_SIGN_REPLICA: u64 = 1;

pub(super) async fn run_scenario(probe: &mut PortProbe<'_>) -> Result<()> {
    accounts(probe).await?;
    duties(probe).await?;
    without_a_claim(probe).await?;
    forged_typed_data(probe).await?;
    malformed(probe).await
}

async fn accounts(probe: &mut PortProbe<'_>) -> Result<()> {
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_accounts", "params": []});
    let answer: Value = probe.node.post(call.to_string()).await?.json().await?;
    let expected = BTreeSet::from([0, 1, 4].map(|number| format!("{:#x}", attester(number).address)));
    let is_right = serde_json::from_value(answer["result"].clone()).is_ok_and(|accounts: BTreeSet<String>| accounts == expected);
    probe.check(format!("eth_accounts: the bound attesters with a key here: {answer}"), is_right && answer["id"] == 1);
    Ok(())
}

async fn duties(probe: &mut PortProbe<'_>) -> Result<()> {
    let first = probe.duty(0, TestDutyKind::Block(0));
    for kind in TestDutyKind::PROPOSER_DUTIES {
        let duty = TestDuty::new(&first.attester, first.slot, kind);
        check_denied(probe, &format!("{kind:?} before its insert"), &probe.node.signature(&duty).await);
        let verdict = probe.node.sign(&duty).await?;
        let is_repeated = probe.node.signature(&duty).await? == probe.node.own_signature(&duty)?;
        probe.check(
            format!("{kind:?} after it: {verdict:?}, and the same bytes again"),
            verdict == SigningOutcome::Signed && is_repeated,
        );
        check_denied(probe, &format!("another {kind:?} of a node without HA"), &probe.node.signature(&duty.conflicting()).await);
    }
    let keyless = probe.duty(3, TestDutyKind::Attestation);
    probe.node.insert_with_retries(&keyless, &new_lock_token()).await?;
    check_denied(probe, "an attester whose key is elsewhere", &probe.node.signature(&keyless).await);
    Ok(())
}

/// Checks the two messages that the signer port signs without a claim for nodes of versions 5 and 6. They are a bare hash,
/// which needs a setting, and the EIP-712 message `SignedTxs`. A cluster for 4.x must refuse both even with that setting, because
/// in that format they cannot be distinguished from a duty.
async fn without_a_claim(probe: &mut PortProbe<'_>) -> Result<()> {
    let block = probe.duty(0, TestDutyKind::Block(0)).conflicting();
    let (address, hash) = (block.attester.address, block.hash(probe.node.family, &probe.site.rollup));
    let transactions = probe.site.rollup.typed_hash("SignedTxs", B256::repeat_byte(7));
    for client in [probe.client("")?, probe.companion()?] {
        let answer = client.call("eth_sign", json!([address, hash])).await;
        let remedy = if probe.node.family == Family::V4 { "no duty" } else { "OLLIN_ALLOW_ETH_SIGN" };
        probe.check_refused("a bare hash without the setting", &answer, &["-32000", remedy]);
    }
    let allowed = SignerClient::new(probe.cluster.access("node-1", &[ETH_SIGN_REPLICA]), probe.node.family, probe.site.rollup)?;
    let by_default = probe.client("")?;
    for (what, client, method, asked, root) in [
        ("a bare hash", &allowed, "eth_sign", hash.to_string(), eip191_hash_message(hash)),
        ("SignedTxs", &by_default, "eth_signTypedData", transactions.to_string(), digest(&transactions)),
    ] {
        let answer = client.call(method, json!([address, asked])).await;
        if probe.node.family == Family::V4 {
            check_denied(probe, what, &answer);
        } else {
            let signer = answer?.as_str().and_then(|signature| signer_of(signature, root));
            probe.check(
                format!("{what} is signed, and is no duty's root"),
                signer == Some(address) && root != probe.node.root(&block),
            );
        }
        let unbound = client.call(method, json!([attester(2).address, asked])).await;
        check_denied(probe, &format!("{what} for a key that is not bound"), &unbound);
    }
    Ok(())
}

/// Checks that the signer port rejects EIP-712 typed data that does not match the claimed duty. Each digest is claimed first (a
/// node can claim any hash), so only the validation of the typed data can cause the refusal.
async fn forged_typed_data(probe: &mut PortProbe<'_>) -> Result<()> {
    let (family, rollup, elsewhere) = (probe.node.family, probe.site.rollup, json!(Address::repeat_byte(0x22)));
    let first = probe.duty(1, TestDutyKind::Block(0));
    // Claim block 0 first, because later blocks are granted only to its holder. This node may hold it already.
    probe.node.insert_with_retries(&first, &new_lock_token()).await?;
    let of_slot = |kind| TestDuty::new(&first.attester, first.slot, kind);
    let [vote, signal, attestation] =
        [TestDutyKind::SlashingVote, TestDutyKind::GovernanceVote, TestDutyKind::Attestation].map(of_slot);
    let changed = |typed: Option<Value>, part: &str, field: &str, value: &Value| {
        typed.context("no typed data").map(|mut typed| {
            typed[part][field] = value.clone();
            typed
        })
    };
    let block = rollup.typed_hash("BlockProposal", B256::repeat_byte(9));
    let message = json!({"attester": vote.attester.address, "deadline": "1"});
    let exit = rollup.typed(("Aztec Rollup", rollup.address), "AttesterExit(address attester,uint256 deadline)", message);
    for (what, typed, duty) in [
        ("AttesterExit", exit, &of_slot(TestDutyKind::Block(1))),
        (
            "a block of another chain",
            changed(Some(block.clone()), "domain", "chainId", &json!(1))?,
            &of_slot(TestDutyKind::Block(2)),
        ),
        (
            "a block of another rollup",
            changed(Some(block.clone()), "domain", "verifyingContract", &elsewhere)?,
            &of_slot(TestDutyKind::Block(3)),
        ),
        ("a block that is claimed as an attestation", block, &attestation),
        (
            "a vote of another slot",
            changed(vote.typed_data(family, &rollup), "message", "slot", &json!((vote.slot - 1).to_string()))?,
            &vote,
        ),
        (
            "a signal of another instance",
            changed(signal.typed_data(family, &rollup), "message", "instance", &elsewhere)?,
            &signal,
        ),
    ] {
        let columns = probe.node.columns(duty, &new_lock_token()).into_iter();
        let parameters: Vec<_> =
            columns.map(|(name, value)| if name == "message_hash" { digest(&typed).to_string() } else { value }).collect();
        let rows = probe.node.query(statement::insert(family), &parameters).await?.rows;
        probe.check(format!("{what}: its digest is bound"), rows.iter().any(|row| row["is_new"] == "t"));
        check_denied(probe, what, &probe.node.call("eth_signTypedData", json!([duty.attester.address, typed.to_string()])).await);
    }
    Ok(())
}

async fn malformed(probe: &mut PortProbe<'_>) -> Result<()> {
    let address = attester(0).address;
    for (what, method, parameters) in [
        ("a transaction", "eth_signTransaction", json!([{"from": address, "to": address, "value": "0x1"}])),
        ("no parameters", "eth_sign", json!([])),
        ("a short hash", "eth_sign", json!([address, "0x12"])),
        ("an unknown attester", "eth_sign", json!([attester(9).address, B256::ZERO])),
        ("typed data that is none", "eth_signTypedData", json!([address, "{}"])),
    ] {
        check_denied(probe, what, &probe.node.call(method, parameters).await);
    }
    let answer = probe.node.call("personal_sign", json!([])).await;
    probe.check_refused("another method", &answer, &["-32601"]);
    let large = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_accounts", "params": []}).to_string() + &" ".repeat(64 << 10);
    for (what, body) in [("not JSON", "hello"), ("no method", r#"{"jsonrpc":"2.0","id":1}"#), ("a body over 64 KiB", &large)] {
        let response = probe.node.post(body.to_owned()).await?;
        let (status, answer) = (response.status(), response.json::<Value>().await?);
        probe.check(
            format!("{what}: {}", answer["error"]),
            status == 200 && answer["error"]["message"].is_string() && answer["result"].is_null(),
        );
    }
    Ok(())
}

/// Checks that the signer port has refused a call with a JSON-RPC error in a response with HTTP status 200.
fn check_denied<T: std::fmt::Debug>(probe: &mut PortProbe<'_>, what: &str, answer: &Result<T>) {
    let refusal = SignerRpcError::of(answer);
    probe
        .check(format!("{what}: {:.200}", refusal.map_or_else(|| format!("{answer:?}"), ToString::to_string)), refusal.is_some());
}
