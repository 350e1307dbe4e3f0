//! Native replicas whose attesters and publisher are all in SoftHSM, with a token for each replica. The leader is killed at
//! every failpoint of a slot, and then the leader's module hangs.

pub(super) mod faults;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy::hex;
use anyhow::{Context, Result};
use ollin_chaos::Emitted;
use ollin_dev_l1::DevAccount;
use serde_json::json;

use super::SETTLE_TIMEOUT;
use super::failover::kill_at_each;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let (attesters, publisher) = (world.l1_info().validators.clone(), world.l1_info().publisher_keys[0].clone());
    let keys = [&attesters[..], std::slice::from_ref(&publisher)].concat();
    let tokens =
        world.ids().into_iter().map(|id| Ok((id, world.use_hardware_module(&keys)?))).collect::<Result<BTreeMap<_, _>>>()?;
    for (id, token) in &tokens {
        token.environment().into_iter().for_each(|(name, value)| world.replica_mut(*id).set_env(name, value));
    }
    let attesters = Vec::from_iter(attesters.iter().map(|key| key.address));
    let validator = json!({"attester": attesters, "publisher": publisher.address, "feeRecipient": format!("{:#066x}", 0x0111)});
    world.write_keystore(&json!({"schemaVersion": 1, "validators": [validator]}))?;
    world.create_cluster().await?;
    world.wait_for_first_checkpoint().await?;
    let mut outcome = kill_at_each(world, Failpoint::SLOT_POINTS.to_vec()).await?;

    let leader = world.leader().await?;
    let hanging = tokens[&leader].hang()?;
    world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await.context("the leader's module hangs")?;
    outcome.check("a replica whose module works takes over", world.wait_for_next_checkpoint(3).await.is_ok());
    drop(hanging);
    world.wait_for_end_of_warning("hardware_module").await?;

    let (mut signatures, mut hashes) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, BTreeSet<_>>::new());
    for emission in world.outlets()?.emissions {
        match emission.emitted {
            Emitted::Signature(signed) => signatures.entry(signed.key).or_default().push(signed.bytes),
            Emitted::Transaction(sent) => drop(hashes.entry(sent.attempt).or_default().insert(sent.hash)),
        }
    }
    let repeated: Vec<_> = signatures.values().filter(|all| all.len() > 1).collect();
    let is_recorded = !repeated.is_empty() && repeated.iter().all(|all| all.iter().all(|signature| *signature == all[0]));
    outcome.check(format!("each of the {} duties that were released again has one signature", repeated.len()), is_recorded);
    outcome.check("a successor has signed a sent transaction anew", hashes.values().any(|hashes| hashes.len() > 1));
    let mut files = vec![world.keystore_path()];
    for replica in world.replicas() {
        let log = std::fs::read_to_string(replica.log_path())?;
        outcome
            .check(format!("replica {} takes no transaction for a stranger's", replica.id()), !log.contains("not known as ours"));
        files.push(replica.directory().to_owned());
    }
    for path in files {
        outcome.check(format!("no key is in {}", path.display()), !holds_any_key(&path, &keys)?);
    }
    Ok(outcome)
}

/// Searches a file, or all files below a directory, for private keys as bytes and as hexadecimal digits.
fn holds_any_key(path: &Path, keys: &[DevAccount]) -> Result<bool> {
    if path.is_dir() {
        return path.read_dir()?.try_fold(false, |found, entry| Ok(found || holds_any_key(&entry?.path(), keys)?));
    }
    // A running replica may delete a file at any time.
    let bytes = if path.is_file() { std::fs::read(path).unwrap_or_default() } else { Vec::new() };
    let (text, digits) = (String::from_utf8_lossy(&bytes).to_ascii_lowercase(), hex::encode(&bytes));
    Ok(keys.iter().map(|key| hex::encode(key.private_key)).any(|key| text.contains(&key) || digits.contains(&key)))
}
