//! Derives the files of each official node and its companion from the folder.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result, bail};
use ollin_drop_in::{CompanionConfig, database_name, signer_token};
use ollin_keystore::{FeeCeiling, FeeCeilings};
use ollin_protocol::amount::as_gwei;

use super::description::write_variables;
use super::env_file::{self, EnvVariables};
use super::keys::{FolderKeys, missing_file_message};
use super::node_keystore::{KeyHolder, KeystoreRecipient, distribute_funders, distribute_publishers};
use super::render::GENERATED_NOTICE;
use super::{Files, NodeVariables, RenderedCluster, SECRETS_FILE, SourceFolder, logins};
use crate::fee_ceilings::{companion_setting, generated_ceilings, wei_in};
use crate::runtime::Runtime;

/// The name of Ollin's Compose file in the folder and in the hosts' records. Compose reads a file of this name by default.
pub const OVERRIDE_FILE: &str = "docker-compose.override.yml";
/// The name of that file on a node's host, where other tools write the default name.
pub const HOST_OVERRIDE_FILE: &str = "ollin.override.yml";
/// The folder of a node's generated keystore.
pub const NODE_KEYS: &str = "ollin-keys";

#[derive(Clone, Default)]
pub struct RenderedNode {
    pub login: String,
    /// The files that run the companion, and that leave the node as it is.
    pub companion_files: Files,
    /// The files with which the node signs through Ollin from its next start. They take precedence over `companion_files`.
    pub signing_files: Files,
    /// The variables that `signing_files` give to the node.
    pub environment: EnvVariables,
    pub signer_url: Option<String>,
    /// The attesters in the generated keystore.
    pub attesters: BTreeSet<Address>,
    pub publishers: BTreeSet<Address>,
    pub lacks_publisher: bool,
}

impl RenderedNode {
    pub fn has_generated_keystore(&self) -> bool {
        self.signing_files.keys().any(|path| path.starts_with(NODE_KEYS))
    }
}

impl SourceFolder {
    pub(super) fn render_nodes(&mut self, keys: &FolderKeys, for_cap: FeeCeilings, rendered: &mut RenderedCluster) -> Result<()> {
        let host = &rendered.replicas[&self.first_host()?];
        let secrets = logins::secrets(host);
        let login_keys = logins::login_keys(host);
        self.keep_inherited_ceilings(for_cap)?;
        let nodes = self.description.nodes.clone();
        let mut recipients = Vec::new();
        for (name, described) in &nodes {
            let login = described.login.as_ref().unwrap_or(name);
            if !secrets.contains_key(login) {
                rendered.warnings.push(format!(
                    "{SECRETS_FILE} has no login {login}, so {name} cannot sign: run `ollin cluster extend --node {name} \
                     --new-secret`, or remove the node from cluster.toml"
                ));
                continue;
            }
            let mut settings = EnvVariables::new();
            if !keys.senders.is_empty() {
                settings.extend(generated_ceilings(for_cap, &described.own_ceilings, &described.settings));
            }
            settings.extend(described.settings.clone());
            let stated_ceilings = companion_setting(for_cap, &described.own_ceilings, &settings);
            let mut node = self.render_companion(name, login, &secrets, stated_ceilings)?;
            rendered.warnings.extend(self.validate_companion(name, &node.companion_files)?);
            rendered.warnings.extend(self.description.host_conflict(name));
            let gets_keystore = !keys.attesters.is_empty() && !described.own_keystore;
            if gets_keystore && let Some(signer_url) = node.signer_url.clone() {
                let allowed = login_keys.as_ref().map(|allowed| allowed.get(login).cloned().unwrap_or_default());
                recipients.push(KeystoreRecipient {
                    keys,
                    name,
                    ssh: described.ssh.as_deref(),
                    allowed,
                    holder: KeyHolder::Replicas { signer_url },
                });
                node.environment.insert("KEY_STORE_DIRECTORY".to_owned(), described.keys_directory(self.description.runtime));
            }
            node.environment.extend(settings);
            node.environment.retain(|_, value| !value.is_empty());
            if recipients.last().is_some_and(|recipient| recipient.name == name)
                && node.environment.contains_key("KEY_STORE_DIRECTORY")
            {
                for variable in NodeVariables::REPLACED_BY_KEYSTORE {
                    node.environment.entry(variable.to_owned()).or_default();
                }
            }
            self.add_service_files(name, &mut node)?;
            rendered.nodes.insert(name.clone(), node);
        }
        if recipients.is_empty() { Ok(()) } else { self.add_keystores(keys, &recipients, rendered) }
    }

    /// Takes the lower fee ceilings of an earlier way back's file into the nodes' settings, because the move replaces that file.
    fn keep_inherited_ceilings(&mut self, for_cap: FeeCeilings) -> Result<()> {
        for (name, inherited) in self.inherited_variables.clone() {
            let Some(described) = self.description.nodes.get(&name) else { continue };
            let mut settings = described.settings.clone();
            for ceiling in FeeCeiling::ALL {
                let is_described = settings.contains_key(ceiling.variable()) || wei_in(ceiling, &settings).is_some();
                let lower = wei_in(ceiling, &inherited).filter(|wei| *wei < for_cap.wei(ceiling));
                settings.extend(lower.filter(|_| !is_described).map(|wei| (ceiling.variable().to_owned(), as_gwei(wei))));
            }
            if settings != described.settings {
                self.edit(|document| write_variables(&mut document["nodes"][&name]["settings"], &settings))?;
            }
        }
        Ok(())
    }

    fn add_keystores(
        &mut self,
        keys: &FolderKeys,
        recipients: &[KeystoreRecipient<'_>],
        rendered: &mut RenderedCluster,
    ) -> Result<()> {
        if let Some(message) = self.description.keys.as_ref().and_then(|name| missing_file_message(&keys.keystores, name)) {
            bail!(message);
        }
        rendered.warnings.extend(self.restore_lost_lines(&keys.table)?);
        let mut owners = self.account_owners()?;
        // A node without a generated keystore may be using any of the publishers.
        if recipients.len() == self.description.nodes.len() {
            distribute_publishers(keys, recipients, &mut owners);
            distribute_funders(keys, recipients, &mut owners);
        }
        self.add_account_lines(&owners)?;
        for recipient in recipients {
            recipient.write(&owners, rendered.nodes.entry(recipient.name.to_owned()).or_default());
        }
        Ok(())
    }

    /// Returns the settings that all companions have.
    pub(super) fn companion_variables(&self) -> Result<EnvVariables> {
        let replica = self.host_variables(self.first_host()?)?;
        let hosts = self.hosts_in_use().into_iter().map(|id| Ok(self.address(id)?.name)).collect::<Result<Vec<_>>>()?;
        let port = replica.get("OLLIN_DATABASE_PORT").context("cluster.toml lists nodes, so it must set OLLIN_DATABASE_PORT")?;
        let variables = [
            ("OLLIN_REPLICA_HOSTS", Some(hosts.join(","))),
            ("OLLIN_REPLICA_DATABASE_PORT", Some(port.clone())),
            ("OLLIN_REPLICA_SIGNER_PORT", replica.get("OLLIN_SIGNER_PORT").cloned()),
            ("OLLIN_DATABASE_NAME", Some(database_name(&self.cluster.cluster_id))),
            ("OLLIN_PORTS_AUTHORITY", Some("ca.pem".to_owned())),
            ("OLLIN_PORTS_SECRET_FILE", Some("secret".to_owned())),
        ];
        Ok(variables.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
    }

    /// Returns the companion's files, and the variables that connect the node to it.
    fn render_companion(
        &self,
        name: &str,
        login: &String,
        secrets: &BTreeMap<String, String>,
        stated_ceilings: Option<(String, String)>,
    ) -> Result<RenderedNode> {
        let described = &self.description.nodes[name];
        let mut variables = self.companion_variables()?;
        variables.extend(stated_ceilings);
        variables.extend(self.description.companion_settings(name));
        let logins = [login].into_iter().chain(&described.replaced_login);
        let files = [
            ("companion.env", [GENERATED_NOTICE, &env_file::format(&variables)?].concat()),
            ("ca.pem", self.text("certificates/ca.pem")),
            ("secret", logins.filter_map(|login| Some(format!("{login} {}\n", secrets.get(login)?))).collect()),
            (CompanionConfig::HOSTS_FILE_NAME, variables["OLLIN_REPLICA_HOSTS"].replace(',', "\n") + "\n"),
        ];
        let host = self.description.companion_host(name);
        let address =
            |port: &str, default: u16| format!("{host}:{}", variables.get(port).cloned().unwrap_or(default.to_string()));
        let secret = &secrets[login];
        let database = address("OLLIN_DATABASE_PORT", CompanionConfig::DEFAULT_DATABASE_PORT);
        let signer = address("OLLIN_SIGNER_PORT", CompanionConfig::DEFAULT_SIGNER_PORT);
        let environment = [
            ("VALIDATOR_HA_SIGNING_ENABLED", "true".to_owned()),
            ("VALIDATOR_HA_NODE_ID", name.to_owned()),
            (
                "VALIDATOR_HA_DATABASE_URL",
                format!("postgresql://{login}:{secret}@{database}/{}", variables["OLLIN_DATABASE_NAME"]),
            ),
        ];
        Ok(RenderedNode {
            login: login.clone(),
            companion_files: files.map(|(name, text)| (format!("companion/{name}"), text.into_bytes())).into(),
            environment: environment.map(|(name, value)| (name.to_owned(), value)).into(),
            signer_url: variables
                .contains_key("OLLIN_REPLICA_SIGNER_PORT")
                .then(|| format!("http://{signer}/{}", signer_token(secret))),
            ..RenderedNode::default()
        })
    }

    /// Adds the files through which Compose or systemd starts the companion, and gives the node its variables.
    fn add_service_files(&self, name: &str, node: &mut RenderedNode) -> Result<()> {
        node.signing_files.extend(self.files_without_companion(name, &node.environment)?);
        if self.description.runtime == Runtime::Compose {
            // Without its inherited variables, a node that has come back from another cluster could sign without a database.
            let inherited = self.inherited_variables.get(name).cloned().unwrap_or_default();
            for (files, environment) in [(&mut node.companion_files, &inherited), (&mut node.signing_files, &node.environment)] {
                files.insert(OVERRIDE_FILE.to_owned(), self.override_with_companion(name, environment));
            }
        }
        Ok(())
    }
}
