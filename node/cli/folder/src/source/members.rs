//! Adds a host or a node to the description, or gives a host a new address.

use std::net::IpAddr;

use anyhow::{Context, Result, bail, ensure};
use ollin_consensus::ReplicaAddress;
use ollin_consensus::certificates::{self, NewReplica};
use ollin_protocol::units::ReplicaId;
use ollin_text::comma_separated;
use tempfile::TempDir;
use toml_edit::{Item, value};

use super::description::write_variables;
use super::{CLUSTER_FILE, Files, SourceFolder, Standing, disk};
use crate::arguments::{ClusterUse, Host};
use crate::port_names::{host_names, shared_names};
use crate::settings::{PORTS_ADDRESS, belongs_to_one_host};

#[derive(Clone, Copy, Debug)]
pub(crate) struct NewHost {
    pub(crate) id: u64,
    /// The host whose own settings the new one gets. It is the replaced host, or else the newest one.
    pub(crate) model: u64,
}

impl SourceFolder {
    /// Lists a further node, with a new login.
    pub(crate) fn add_node(&mut self, name: &str, ssh: Option<&str>) -> Result<()> {
        ensure!(self.description.usage == ClusterUse::Signing, "only a cluster of --use signing has nodes");
        self.require_absent(name)?;
        self.require_no_generated_login(name)?;
        ensure!(
            self.description.keys.as_deref() != Some(name),
            "{name} is the folder of the keys: choose another name for the node"
        );
        ensure!(
            !self.description.nodes.contains_key(name) && !self.has_login(name),
            "the folder has a node or a login {name} already: give each official node a name of its own"
        );
        self.add_login(name);
        self.set_field(["nodes", name, "ssh"], ssh.map_or(Item::None, value))?;
        self.number_on_host(name)?;
        ssh.map_or(Ok(()), |ssh| self.mark_shared(ssh))
    }

    /// Lists a further host, with new certificates, and adds a warning for each setting that the operator should check.
    pub(crate) fn add_host(&mut self, host: &Host, replaced: Option<u64>, warnings: &mut Vec<String>) -> Result<NewHost> {
        let model = replaced.or(self.hosts_in_use().pop()).context("all hosts in cluster.toml are removed")?;
        self.require_listed(model)?;
        let known = self.cluster.replicas.iter().map(|replica| replica.id.get()).chain(self.description.hosts.keys().copied());
        let id = known.fold(0, u64::max).saturating_add(1);
        self.require_unused(host, id)?;
        for name in [format!("host-{id}"), format!("start-host-{id}"), format!("certificates/replica-{id}")] {
            self.require_absent(&name)?;
        }
        let authority = self.copy_of_authority()?;
        self.cluster = certificates::extend(
            &authority.path().join("certificates"),
            &[NewReplica::full(ReplicaId::new(id), host.to_string())],
        )?;
        self.take_certificates(&authority, id, &shared_names(&self.root.join("certificates"))?)?;
        self.set_ssh(id, host)?;
        self.set_standing(id, Standing::Joining)?;
        self.set_field(
            ["hosts", &id.to_string(), "replaces"],
            replaced.map(i64::try_from).transpose()?.map_or(Item::None, value),
        )?;
        let new = NewHost { id, model };
        warnings.extend(self.inherit_settings(new, host)?);
        Ok(new)
    }

    /// Gives a replica a new address, and its ports a certificate with the old and the new names.
    pub(crate) fn move_host(&mut self, id: u64, host: &Host) -> Result<()> {
        self.require_listed(id)?;
        self.require_unused(host, id)?;
        let certificate = self.root.join(format!("certificates/replica-{id}/ports-cert.pem"));
        let names =
            host_names(&certificate).with_context(|| format!("the host names in {} cannot be read", certificate.display()))?;
        self.cluster
            .replicas
            .iter_mut()
            .filter(|replica| replica.id.get() == id)
            .for_each(|replica| replica.address = host.to_string());
        self.take_certificates(&self.copy_of_authority()?, id, &names)?;
        self.set_ssh(id, host)
    }

    /// Marks each replaced host as removed. In a folder that is kept by hand, no command sees the members change.
    pub(crate) fn remove_replaced_hosts(&mut self) -> Result<()> {
        let hosts = &self.description.hosts;
        let replaced = Vec::from_iter(hosts.values().filter_map(|host| host.replaces).filter(|id| hosts.contains_key(id)));
        replaced.into_iter().try_for_each(|id| self.set_standing(id, Standing::Removed))
    }

    /// Returns a host as `ssh` takes it, with the user of the first host.
    pub(crate) fn ssh_destination(&self, host: &Host) -> String {
        let first = self.description.hosts.values().next().and_then(|host| host.ssh.split_once('@'));
        host.ssh_destination(first.map_or("", |(user, _)| user))
    }

    fn set_ssh(&mut self, id: u64, host: &Host) -> Result<()> {
        let ssh = self.ssh_destination(host);
        self.set_field(["hosts", &id.to_string(), "ssh"], value(&ssh))?;
        self.mark_shared(&ssh)
    }

    /// Marks the replica at the destination `ssh` as shared, if a node is there too.
    fn mark_shared(&mut self, ssh: &str) -> Result<()> {
        if self.description.nodes.values().any(|node| node.ssh.as_deref() == Some(ssh)) {
            for (id, _) in self.description.hosts.clone().iter().filter(|(_, host)| host.ssh == ssh) {
                self.set_field(["hosts", &id.to_string(), "shared"], value(true))?;
            }
        }
        Ok(())
    }

    /// Gives a new host its model's own settings and files, except for those that only one host may have. Returns the warnings.
    fn inherit_settings(&mut self, NewHost { id, model }: NewHost, host: &Host) -> Result<Vec<String>> {
        let mut own = self.description.hosts[&model].settings.clone();
        let mut files =
            Files::from_iter(self.files_in(&format!("only-host-{model}")).map(|(name, file)| (name.to_owned(), file.clone())));
        let mut warnings = Vec::new();
        for (name, value) in own.clone() {
            if belongs_to_one_host(&name, &value) {
                warnings.push(format!("the value of {name} belongs to host-{model}, and was not copied: give host-{id} its own"));
                files.retain(|file, _| !value.ends_with(&format!("/{file}")));
                own.remove(&name);
                // Without these variables, the ports would be open to everybody.
                if ["OLLIN_LISTEN_ADDRESS", "OLLIN_ADMIN_LISTEN_ADDRESS"].contains(&name.as_str()) {
                    own.insert(name, "127.0.0.1".to_owned());
                }
            } else if name != PORTS_ADDRESS {
                warnings.push(format!("{name} differs between the hosts, and was copied from host-{model}: check it"));
            }
        }
        let ports_address = self.host_variables(model)?.remove(PORTS_ADDRESS).and_then(|address| address.parse::<IpAddr>().ok());
        if host.is_ipv6() != self.address(model)?.is_ipv6() && ports_address.is_some_and(|address| address.is_unspecified()) {
            own.insert(PORTS_ADDRESS.to_owned(), if host.is_ipv6() { "::" } else { "0.0.0.0" }.to_owned());
        }
        own.retain(|name, value| self.description.settings.get(name) != Some(value));
        self.files.extend(files.into_iter().map(|(name, file)| (format!("only-host-{id}/{name}"), file)));
        self.edit(|document| write_variables(&mut document["hosts"][id.to_string()]["settings"], &own))?;
        Ok(warnings)
    }

    /// Returns a temporary folder in which certificates can be made, so that a refused command leaves none.
    fn copy_of_authority(&self) -> Result<TempDir> {
        let mut files = Files::new();
        for name in ["certificates/ca.pem", "certificates/ca-key.pem", CLUSTER_FILE] {
            let remedy = || format!("a new certificate needs {name}, so restore it from your backup");
            files.insert(name.to_owned(), disk::read(&self.root.join(name)).with_context(remedy)?);
        }
        disk::temporary_copy(&self.root, &files)
    }

    /// Makes the certificate for a replica's ports, and takes that replica's new files and `cluster.json` into the folder.
    fn take_certificates(&mut self, authority: &TempDir, id: u64, names: &[String]) -> Result<()> {
        let replica = self.cluster.replica(ReplicaId::new(id)).context("the replica is not listed")?;
        certificates::for_ports(&authority.path().join("certificates"), replica, names)?;
        self.files.extend(disk::read_folder(authority.path(), &format!("certificates/replica-{id}"))?);
        self.files.insert(CLUSTER_FILE.to_owned(), (serde_json::to_string_pretty(&self.cluster)? + "\n").into_bytes());
        Ok(())
    }

    fn require_listed(&self, id: u64) -> Result<()> {
        let hosts = &self.description.hosts;
        ensure!(hosts.contains_key(&id), "the folder has no host-{id}, expected one of {}", comma_separated(hosts.keys()));
        Ok(())
    }

    fn require_absent(&self, name: &str) -> Result<()> {
        let path = self.root.join(name);
        ensure!(path.symlink_metadata().is_err(), "{} exists already: move it away if it is unused", path.display());
        Ok(())
    }

    /// Refuses an address that a replica other than `owner` has.
    fn require_unused(&self, host: &Host, owner: u64) -> Result<()> {
        let has_it = |replica: &&ReplicaAddress| replica.address == host.to_string() && replica.id.get() != owner;
        if let Some(ReplicaAddress { id, .. }) = self.cluster.replicas.iter().find(has_it) {
            bail!(
                "replica {id} has the address {host} already: name another host or port. If that replica is still a member, you can \
                 instead start it from its backup, and run `ollin cluster heal {id}`"
            );
        }
        Ok(())
    }
}
