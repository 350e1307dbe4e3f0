//! Tests the migration from PostgreSQL to Ollin on a public chain, with the keys staying on the official nodes. Also checks that
//! a refused import leaves the old nodes able to sign.

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::contract::deploy_rollup;
use super::fixture::{AdoptionFixture, SEPOLIA, contains_object, ollin, ollin_ok, sign_with_retry};
use crate::cluster::TestCluster;
use crate::drop_in::{HOST_NAME, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester};

/// Migrates an official node of version 4.x from PostgreSQL (schema version 1) to a new cluster, on the rollup of Aztec 4.1.2.
/// Returns that cluster, which then signs for the test key `attester(1)`.
pub(super) async fn migrate_family_4(stage: &mut AdoptionFixture<'_>) -> Result<TestCluster> {
    let mut cluster = stage.lay_out("four", &[]).await?;
    cluster.start().await?;
    stage.require_tls_at_postgres(&cluster.directory.join("cluster/replica-1"))?;
    let (mut old, native_import) = stage.old_node("four", Family::V4).await?;
    let (mut later, later_import) = stage.old_node("later", Family::V5).await?;
    stage.sign_next_duty(&mut old, &attester(1), TestDutyKind::Attestation).await?;
    stage.sign_next_duty(&mut later, &attester(1), TestDutyKind::Attestation).await?;
    let import = format!("{native_import} --drop-in");
    stage.check_refused(&cluster, &import, "rules", "an import before `cluster upgrade`").await?;
    ollin_ok(&cluster, "cluster upgrade --all").await?;
    let at_work = stage.site.l1_info().validators[0].address;
    for (line, code, what) in [
        (native_import, "native", "an import without --drop-in"),
        (import.replace(&SEPOLIA.to_string(), "1"), "import", "an import for another chain"),
        (format!("{import} --family 5/6"), "family", "another family than the rollup's"),
        (format!("{later_import} --drop-in"), "family", "a table of the other family"),
        ("cluster create".to_owned(), "native", "a creation without --drop-in"),
        (format!("cluster create --drop-in {}", attester(1).address), "unheard", "a creation without import or word"),
        (
            format!("cluster create --drop-in {at_work} --accept unheard"),
            "at_work",
            "the operator's word against a checkpoint on L1",
        ),
    ] {
        stage.check_refused(&cluster, &line, code, what).await?;
    }
    let advice = ollin(&cluster, "cluster create").await?.text;
    let has_addresses = advice.contains("add --drop-in 0x") || advice.contains("add --drop-in ADDRESS,...");
    stage.outcome.check("a creation is advised to add --drop-in with addresses", has_addresses);
    let (behind, import_behind) = stage.old_node("behind", Family::V4).await?;
    let (validator, line) = (&stage.site.l1_info().validators[0], format!("{import_behind} --drop-in"));
    stays_unlocked(stage, &cluster, (behind, validator), (&line, "at_work")).await?;
    let stranger = ollin(&cluster, &import.replace("four/cluster", "own/cluster")).await?;
    stage.outcome.check(
        "a server with another authority's certificate is not used",
        stranger.code == Some(1) && stranger.text.contains("certificate"),
    );
    let unwritable = ollin(&cluster, &format!("{import} --out {}", cluster.directory.join("secrets").display())).await?;
    let signs_on = old.sign(&TestDuty::new(&attester(1), stage.site.clock.slot_now(), TestDutyKind::Checkpoint)).await?
        == SigningOutcome::Signed;
    stage
        .outcome
        .check("after these refusals, and an --out that exists, the old node signs on", unwritable.code == Some(1) && signs_on);
    let status = migrate_node(stage, &mut cluster, old, &import).await?;
    stage.outcome.check("on a rollup of 4.1.2 foreign signatures are looked for", status["looks_for_foreign"] == true);
    Ok(cluster)
}

/// Migrates an official node of version 5 or 6 from PostgreSQL (schema version 2) to a new cluster, on a rollup whose checkpoints
/// Ollin cannot read.
pub(super) async fn migrate_family_5(stage: &mut AdoptionFixture<'_>) -> Result<()> {
    let mut cluster = stage.lay_out("five", &[]).await?;
    renew_certificates(&cluster).await?;
    cluster.replica_mut(3).set_env("ROLLUP_VERSION", stage.site.l1_info().rollup_version.to_string());
    cluster.start().await?;
    ollin_ok(&cluster, "cluster upgrade").await?;
    let (mut old, import) = stage.old_node("five", Family::V5).await?;
    stage.sign_next_duty(&mut old, &attester(1), TestDutyKind::Attestation).await?;
    let import = import.replace("verify-full", "no-verify") + " --drop-in";
    stage.check_refused(&cluster, &import, "family", "an import without --family, on a rollup of an unknown release,").await?;
    let create = format!("cluster create --drop-in {} --family 5/6", attester(1).address);
    stage
        .check_refused(&cluster, &create, "unheard", "a creation without import or word, where checkpoints cannot be read,")
        .await?;
    let status = migrate_node(stage, &mut cluster, old, &format!("{import} --family 5/6")).await?;
    stage.outcome.check("there the status says that foreign signatures are not looked for", status["looks_for_foreign"] == false);
    cluster.wait_for_status(3, "the bound rollup", |status| status["official_nodes"]["looks_for_foreign"] == false).await?;
    stage.outcome.check("a replica whose ROLLUP_VERSION names another rollup goes by the binding", true);
    cluster.wait_for_status(1, "a watermark", |status| status["watermark"].is_u64()).await?;
    stage.outcome.check("the watermark rises without a publisher", true);
    Ok(())
}

/// Imports a PostgreSQL duty table whose newest row is about two days old, so the key's recent history is unknown. The import
/// must be refused unless the operator adds `--accept unheard`.
pub(super) async fn migrate_stale_table(stage: &mut AdoptionFixture<'_>) -> Result<()> {
    stage.rollup.address = Address::repeat_byte(0x88);
    deploy_rollup(stage, stage.rollup.address, stage.site.l1_info().genesis_time - 2 * 86_400).await?;
    let mut cluster = stage.lay_out_for("long-ago", stage.rollup.address).await?;
    cluster.start().await?;
    ollin_ok(&cluster, "cluster upgrade").await?;
    let (old, import) = stage.old_node("long_ago", Family::V5).await?;
    let import = import.replace("verify-full", "no-verify") + " --drop-in --family 5/6";
    stays_unlocked(stage, &cluster, (old, &attester(1)), (&import, "unheard")).await?;
    ollin_ok(&cluster, &format!("{import} --accept unheard")).await?;
    ollin_ok(&cluster, "cluster create --accept unheard").await.map(drop)
}

/// Checks that a refused import leaves the PostgreSQL duty table unlocked, so that the official node `old` can still sign.
///
/// The table's newest duty is in slot 1. `ollin cluster create` would later refuse such outdated history with the error `code`,
/// so the command line `import` must already refuse it.
async fn stays_unlocked(
    stage: &mut AdoptionFixture<'_>,
    cluster: &TestCluster,
    (mut old, key): (SignerClient, &DevAccount),
    (import, code): (&str, &str),
) -> Result<()> {
    old.sign(&TestDuty::new(key, 1, TestDutyKind::Attestation)).await?;
    stage.check_refused(cluster, import, code, "an import of a table that `create` would refuse").await?;
    let verdict = old.sign(&TestDuty::new(key, 1, TestDutyKind::Checkpoint)).await;
    stage.outcome.check(format!("its node signs on: {verdict:?}"), matches!(verdict, Ok(SigningOutcome::Signed)));
    Ok(())
}

/// Deletes the certificates of the database and signer ports, and issues new ones with `ollin cluster certificates --ports`. This
/// imitates a cluster that was set up without those certificates.
async fn renew_certificates(cluster: &TestCluster) -> Result<()> {
    let out = cluster.directory.join("cluster").display().to_string();
    for id in 1..=3 {
        ["cert", "key"].iter().try_for_each(|file| std::fs::remove_file(format!("{out}/replica-{id}/ports-{file}.pem")))?;
    }
    cluster.run_locally(&["cluster", "certificates", "--out", &out, "--ports", "--port-name", HOST_NAME]).await.map(drop)
}

/// Imports the PostgreSQL duty table of the official node `old`, and creates the cluster. Checks that a node that uses the
/// cluster as its database can sign, and that `old` no longer can. Returns the `official_nodes` section of the cluster's status.
async fn migrate_node(
    stage: &mut AdoptionFixture<'_>,
    cluster: &mut TestCluster,
    mut old: SignerClient,
    import: &str,
) -> Result<Value> {
    let (family, key) = (old.family, attester(1));
    let last = stage.sign_next_duty(&mut old, &key, TestDutyKind::Block(0)).await?;
    let imported = ollin_ok(cluster, import).await?;
    let is_whole = imported["attesters"] == json!([key.address]) && imported["stop_line"] == last.slot;
    stage.outcome.check(format!("{family}: the import, over TLS, binds the table's attester up to its last slot"), is_whole);
    let created = ollin_ok(cluster, "cluster create").await?;
    let access = cluster.access("node-1", &[1]);
    let url = format!(
        "postgresql://NAME:SECRET@{}:{}/{}?sslmode=verify-full&query_timeout=4000",
        access.hosts[0], access.database_port, access.database
    );
    stage.outcome.check(
        format!("{family}: `create` opens it and prints the URL"),
        created["database_url"] == url && created["family"] == family.to_string(),
    );
    cluster.wait_until_serving().await?;
    let mut new = stage.node(cluster, family)?;
    let is_protected = sign_with_retry(&mut new, &last.conflicting()).await? == SigningOutcome::OtherData;
    stage.outcome.check(format!("{family}: the old table's last block is bound under its root"), is_protected);
    let first = stage.sign_next_duty(&mut new, &key, TestDutyKind::Bundle).await?;
    let is_out = old.sign(&first.conflicting()).await.is_err_and(|error| error.to_string().contains("permission denied"));
    let is_above = Some(first.slot) > created["floor"].as_u64();
    stage.outcome.check(
        format!("{family}: the node with the new URL signs above the floor, the one with the old URL nothing"),
        is_out && is_above,
    );
    let is_content = |status: &Value| {
        !["signer", "ports_closed"].iter().any(|code| contains_object(&status["warnings"], &json!({"code": code})))
    };
    Ok(cluster.wait_for_status(1, "no want of keys or ports", |status| status.is_object() && is_content(status)).await?["official_nodes"]
        .take())
}

/// Adds a second attester to the running cluster. Until then, that attester signs through a separate PostgreSQL database.
pub(super) async fn add_second_attester(stage: &mut AdoptionFixture<'_>, cluster: &TestCluster) -> Result<()> {
    let (key, clock) = (attester(2), stage.site.clock);
    let mut new = SignerClient::new(cluster.access("node-1", &[1]), Family::V4, stage.rollup)?;
    sign_with_retry(&mut new, &TestDuty::new(&key, clock.slot_now(), TestDutyKind::Attestation)).await?;
    let status = cluster
        .wait_for_status(1, "the refusal", |status| contains_object(&status["warnings"], &json!({"code": "official_refused"})))
        .await?;
    let is_named = contains_object(&status["official_nodes"]["nodes"], &json!({"node": "node-1"}))
        && status["warnings"].to_string().contains("attester add");
    stage.outcome.check("the status names a node that asks for an unbound attester, and the remedy", is_named);

    let (mut old, import) = stage.old_node("other", Family::V4).await?;
    // This slot is above the floor that the cluster would derive from its clock alone.
    let last = TestDuty::new(&key, clock.slot_now() + 4, TestDutyKind::Block(0));
    old.sign(&last).await?;
    let add = format!("attester add {} --drop-in", key.address);
    stage.check_refused(cluster, &add, "unheard", "adding a key that signs by another database").await?;
    let [file, of_mainnet] = ["other.json", "mainnet.json"].map(|name| cluster.directory.join(name).display().to_string());
    ollin_ok(cluster, &format!("{import} --drop-in --out {file}")).await?;
    ollin_ok(cluster, &format!("{} --out {of_mainnet}", import.replace(&SEPOLIA.to_string(), "1"))).await?;
    stage.check_refused(cluster, &format!("{add} --after {of_mainnet}"), "file", "the stop line of another chain").await?;
    let floor = ollin_ok(cluster, &format!("{add} --after {file}")).await?["slot"].as_u64().context("no floor")?;
    let first = stage.sign_next_duty(&mut new, &key, TestDutyKind::Block(0)).await?;
    stage
        .outcome
        .check("with --after nothing is signed at or below the file's stop line", floor >= last.slot && first.slot > floor);
    Ok(())
}
