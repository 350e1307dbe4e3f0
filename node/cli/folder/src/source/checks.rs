//! Checks the description's settings, whether they come from flags or from `cluster.toml`.

use std::path::Path;

use anyhow::{Result, bail};
use ollin_config::{SettingNature, is_local_host};
use ollin_drop_in::database_name;

use super::env_file::{self, EnvVariables};
use super::{Files, SourceFolder, disk, node_variables, text_of};
use crate::assignment::Assignment;
use crate::runtime::Runtime;
use crate::settings::{self, Objection};

pub const COMPANION_SETTINGS: &str = "companion/companion.env";

impl SourceFolder {
    /// Notes the files that a replica's host has. Without this call, its generated folder stands for them.
    pub fn note_replica_files(&mut self, id: u64, files: &Files) {
        self.applied_settings.insert(format!("host-{id}/.env"), text_of(files, ".env"));
    }

    /// Notes the files that a node's host has. Without this call, its generated folder stands for them.
    pub fn note_node_files(&mut self, name: &str, files: &Files) {
        self.applied_settings.insert(format!("{name}/{COMPANION_SETTINGS}"), text_of(files, COMPANION_SETTINGS));
        let variables = node_variables(files);
        let database = format!("/{}", database_name(&self.cluster.cluster_id));
        let is_moved = variables.get("VALIDATOR_HA_DATABASE_URL").is_some_and(|url| url.ends_with(&database));
        self.inherited_variables.insert(name.to_owned(), if is_moved { EnvVariables::new() } else { variables });
    }

    /// Returns the variables that a host has now, in the file that is generated as `path`. A new host has none.
    pub(crate) fn applied_variables(&self, path: &str) -> Option<EnvVariables> {
        let generated = || Some(String::from_utf8_lossy(&disk::read(&self.root.join(path)).ok()?).into_owned());
        Some(env_file::parse(&self.applied_settings.get(path).cloned().or_else(generated)?)).filter(|applied| !applied.is_empty())
    }

    /// Checks whether the hosts that are set up have the description's values of the variables that `concerns` selects.
    pub(super) fn is_applied(&self, hosts: &[u64], concerns: impl Fn(&str) -> bool) -> bool {
        let is_unchanged = |id: &u64| {
            let applied = self.applied_variables(&format!("host-{id}/.env"))?;
            let wanted = self.host_variables(*id).ok()?;
            Some(applied.keys().chain(wanted.keys()).all(|name| !concerns(name) || applied.get(name) == wanted.get(name)))
        };
        hosts.iter().filter_map(is_unchanged).reduce(|all, one| all && one).unwrap_or(false)
    }

    /// Checks each value by the nature of its setting, and each host's address. Returns the warnings.
    pub(super) fn check_description(&self) -> Result<Vec<String>> {
        let hosts = self.hosts_in_use();
        let mut warnings = self.address_warnings()?;
        for (variable, value) in &self.description.settings {
            let heirs = hosts.iter().copied().filter(|id| !self.description.hosts[id].settings.contains_key(variable));
            let given = Assignment { host: None, variable: variable.clone(), value: value.clone(), origin: self.origin };
            warnings.extend(self.check_assignment(&given, &Vec::from_iter(heirs))?);
        }
        for id in hosts {
            for (variable, value) in self.description.hosts[&id].settings.clone() {
                let given = Assignment { host: Some(id.to_string()), variable, value, origin: self.origin };
                warnings.extend(self.check_assignment(&given, &[id])?);
                warnings.extend(self.check_same_chain(&given)?);
            }
        }
        Ok(warnings)
    }

    fn check_assignment(&self, given: &Assignment, hosts: &[u64]) -> Result<Option<String>> {
        let runtime = self.description.runtime;
        let name = Path::new(&given.value).strip_prefix(runtime.cluster_directory()).ok();
        let has_file = |id: &u64| name.is_some_and(|name| self.source_of(*id, &name.to_string_lossy()).is_some());
        if hosts.iter().all(has_file) {
            return Ok(None);
        }
        let Some(objection) = settings::objection_to(given, runtime) else { return Ok(None) };
        objection.into_warning(|| self.is_applied(hosts, |name| name == given.variable))
    }

    fn check_same_chain(&self, given: &Assignment) -> Result<Option<String>> {
        let name = &given.variable;
        let hosts = self.hosts_in_use();
        let agrees = |id: &u64| self.host_variables(*id).is_ok_and(|mut own| own.remove(name).unwrap_or_default() == given.value);
        if given.nature() != SettingNature::Chain || hosts.iter().all(agrees) {
            return Ok(None);
        }
        let common = Assignment { host: None, ..given.clone() }.place();
        Objection::Fault(format!("{} names {name}, on which all replicas must agree: use {common} for it", given.place()))
            .into_warning(|| self.is_applied(&hosts, |other| other == name))
    }

    fn address_warnings(&self) -> Result<Vec<String>> {
        let mut warnings = Vec::new();
        for id in self.hosts_in_use() {
            let host = self.address(id)?;
            if is_local_host(&host.name) {
                warnings.push(format!(
                    "replica {id} is at {}, which no other host or container can reach: name the host by its address in your network",
                    host.name
                ));
            }
            let is_new = self.applied_variables(&format!("host-{id}/.env")).is_none();
            if host.is_ipv6() && is_new && self.description.runtime == Runtime::Compose {
                warnings.push(
                    "containers cannot reach a host's IPv6 address by default: enable IPv6 for the network `aztec` in each Compose \
                     file, or use systemd"
                        .to_owned(),
                );
            }
        }
        Ok(warnings)
    }
}

impl Objection {
    /// Returns the warning that is due, or refuses a fault that the hosts do not have yet.
    pub(super) fn into_warning(self, is_applied: impl FnOnce() -> bool) -> Result<Option<String>> {
        match (self, is_applied()) {
            (Self::Fault(message), false) => bail!(message),
            (Self::Advice(_), true) => Ok(None),
            (Self::Fault(message) | Self::Warning(message) | Self::Advice(message), _) => Ok(Some(message)),
        }
    }
}
