//! Tests `ollin attester add` and `ollin attester release` with many attesters.

use anyhow::Result;

use super::fixture::{KeysFixture, addresses};
use crate::drop_in::{attesters, keystore};
use crate::report::ScenarioOutcome;

/// Leaves the keys 900 to 999 released, and a hundred keys bound that no replica holds.
pub(super) async fn add_and_release(stage: &KeysFixture<'_>, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (leaving, on_nodes) = (addresses(&stage.keys[900..1_000]), attesters(2_000..2_101));
    let text = keystore(&[&stage.keys[890..1_000], &on_nodes[..100]].concat()).to_string();
    let whole = stage.cluster.write_file("node.json", &text)?.display().to_string();
    let half = stage.cluster.write_file("half.json", &text[..text.len() / 2])?.display().to_string();
    let (stranger, kept) = (on_nodes[100].address, stage.keys[0].address);
    for (what, line, expected) in [
        ("a hundred keys are released", format!("release {leaving}"), [100, 0, 0]),
        ("repeating the release changes nothing", format!("release {}", leaving.replace(',', " ")), [0, 100, 0]),
        ("forty keys are added by address", format!("add {} --drop-in", addresses(&on_nodes[..40])), [40, 0, 0]),
        ("a keystore adds only its new keys", format!("add --keystore {whole} --drop-in"), [60, 50, 100]),
    ] {
        let result = stage.ollin(&format!("attester {line}")).await?.ensure_success()?.json;
        let counts = ["changed", "unchanged", "released"].map(|list| result[list].as_array().map(Vec::len));
        outcome.check(what, counts == expected.map(Some));
    }
    let file = stage.cluster.directory.join("released.json").display().to_string();
    stage
        .ollin(&format!("duties export --attester {leaving} --rollup {} --out {file}", stage.site.rollup.address))
        .await?
        .ensure_success()?;
    for (what, line, code) in [
        ("a half-written keystore", format!("add {stranger} --keystore {half} --drop-in"), "keystore"),
        ("a keystore without a new key", format!("add --keystore {whole} --drop-in"), "keystore"),
        ("an absent keystore", format!("add --keystore {whole}.absent --drop-in"), "keystore"),
        ("a named key that is released", format!("add {stranger},{leaving} --drop-in"), "rejected"),
        ("a named key that the file of --after lacks", format!("add {stranger},{leaving} --after {file} --drop-in"), "file"),
        ("a batch without --drop-in", format!("add {stranger},{kept}"), "native"),
        ("a last slot that the first rollup has passed", format!("release {kept} --last-slot 1"), "last_slot"),
        ("a release with an unknown key", format!("release {kept},{stranger}"), "rejected"),
    ] {
        let refused = stage.ollin(&format!("attester {line}")).await?;
        outcome.check(format!("{what} is refused"), refused.code == Some(3) && refused.json["error"]["code"] == code);
    }
    let of_second_rollup = stage.ollin(&format!("attester add --keystore {whole} --after {file} --drop-in")).await?;
    outcome.check("--after takes a file of the second rollup", of_second_rollup.code == Some(0));
    let bound = stage.leader_status().await?["attesters"].as_array().map(Vec::len);
    outcome.check("the refusals have changed nothing", bound == Some(1_000) && stage.floor(stranger).await?.is_none());
    Ok(())
}
