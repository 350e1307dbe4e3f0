//! The installation of new releases, of the nodes and of Ollin.

use anyhow::Result;
use serde_json::json;

use super::provider::{NODES, Provider, YearFixture};
use crate::cluster::run_ollin;
use crate::drop_in::LaterRelease;
use crate::drop_in::statement::Schema;
use crate::program::program;

impl Provider<'_, '_> {
    /// Upgrades one node after the other to a release with another schema. Each is drained until it has signed with that release.
    pub(super) async fn upgrade_nodes(&mut self) -> Result<()> {
        let YearFixture { cluster, stream, .. } = self.fixture;
        self.schema = Schema::WithExpiry;
        self.check_node_release().await?;
        self.check_start_is_refused("a node of the new schema without an entry in the schema file", "expected version 3").await?;
        let mut entries = String::new();
        for id in NODES {
            self.run(&["node", "drain", id]).await?;
            stream.stop_node(&self.rollup, id).await?;
            entries += &format!("{id} {}\n", self.schema.version());
            cluster.write_file("schemas", &entries)?;
            self.start_node(self.settings(id)).await?;
            tokio::try_join!(stream.wait_for_signature(NODES[0]), stream.wait_for_signature(NODES[1]))?;
            self.run(&["node", "drain", id, "--undo"]).await?;
            let versions: Vec<u32> = stream.nodes_of(&self.rollup).iter().map(|node| node.settings.schema.version()).collect();
            self.outcome.check(format!("after the upgrade of {id}, nodes of the schemas {versions:?} sign"), versions.len() == 2);
        }
        Ok(())
    }

    /// Upgrades one replica after the other to the current build, and then the rules if it has newer ones.
    pub(super) async fn upgrade_replicas(&mut self) -> Result<()> {
        self.fixture.supervisor.upgrade().await?;
        self.operator.program = program("ollin")?;
        let version = self.run(&["cluster", "upgrade", "--all"]).await?["version"].take();
        let is_newest = version == self.operator.status().await?["rules"]["supported"][1];
        self.outcome.check(format!("the upgraded cluster has the newest rules, version {version}"), is_newest);
        Ok(())
    }

    /// Runs `ollin node check` on the official `schema.js`, changed to the new schema.
    async fn check_node_release(&mut self) -> Result<()> {
        let YearFixture { cluster, script, .. } = self.fixture;
        let source: String = script.call("schemaSource", json!([LaterRelease::from(self.schema)])).await?;
        let said =
            run_ollin(&cluster.directory, &["node", "check", &cluster.write_file("schema.js", &source)?.display().to_string()])
                .await?;
        self.outcome.check(
            "`node check` passes the new release, and names its schema",
            said.code == Some(0) && said.text.contains("version 3"),
        );
        Ok(())
    }
}
