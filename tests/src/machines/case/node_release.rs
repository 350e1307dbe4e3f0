//! The part of a move in which `ollin cluster migrate` rehearses the nodes' releases.

use anyhow::{Context, Result, ensure};

use crate::machines::OperatorSite;
use crate::machines::site::MIGRATE;

const PACKAGE: &str = "/srv/release/node_modules/@aztec-labs/validator-ha-signer";

/// Runs a process for node-2 from a release with a new kind of duty or another schema, which must stop the move. The operator's word
/// overrides only the failed rehearsal. The release of node-1 is not found, which is only a warning.
pub(super) async fn unknown_duty_stops_the_move(site: &OperatorSite) -> Result<()> {
    let machine = &site.nodes[1].machine;
    machine.write(&format!("{PACKAGE}/package.json"), r#"{"type": "module"}"#)?;
    // The name shows whose rights the release's code gets.
    machine.write(&format!("{PACKAGE}/dest/types.js"), "export const DutyType = [`DUTY_OF_USER_${process.getuid()}`];")?;
    machine.write("/srv/release/main.js", "console.log(process.pid); setTimeout(() => {}, 600_000);")?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let node = std::env::split_paths(&path).map(|folder| folder.join("node")).find(|node| node.is_file());
    std::fs::copy(node.context("Node.js is not on PATH")?, machine.path("/srv/release/node"))?;
    let start = "cd /srv/release; chmod -R a+rX .; VALIDATOR_HA_NODE_ID=node-2 setsid --fork \
                 setpriv --reuid aztec --regid aztec --clear-groups ./node main.js < /dev/null 2>&1 | head -n 1";
    let process: u32 = machine.run(start).await?.trim().parse().context("Node.js has not started")?;
    let duty = format!("DUTY_OF_USER_{}", machine.run("id -u aztec").await?.trim());

    for (schema, flags, reason) in [
        (1, "--accept rehearsal", "nodes of 5/6"),
        (3, "--accept rehearsal", "`node-2 3`"),
        (2, "--dry-run", duty.as_str()),
        (2, "--accept coinbases --vouch-for node-2", "add `--accept rehearsal`"),
    ] {
        machine.write(&format!("{PACKAGE}/dest/db/schema.js"), format!("export const SCHEMA_VERSION = {schema};"))?;
        machine.run("chmod -R a+rX /srv/release").await?;
        let refused = site.folder.try_run(&format!("{MIGRATE} {flags}")).await?;
        refused.ensure_mentions(&["unknown whether the release of node-1", "node_release", reason])?;
        ensure!(refused.code == Some(3), "the exit code is not that of a refusal");
    }
    let accepted = site.folder.run_with_code(&format!("{MIGRATE} --dry-run --accept rehearsal"), 0).await?;
    accepted.ensure_mentions(&["warning: the release of node-2 has failed its rehearsal", &duty])?;
    machine.run(&format!("kill {process}; rm -r /srv/release")).await?;
    site.nodes[0].wait_for_signature(&site.attester).await.context("the refused move has locked the table").map(drop)
}
