//! Exchanges a member's certificate. The signing log records it, so the replica leaves the cluster and joins it again.

use anyhow::{Context, Result};
use ollin_folder::source::{CERTIFICATE, is_certificate_file};
use ollin_hosts::AdminPort;
use ollin_hosts::observed::HostName;
use ollin_hosts::record::differing;
use ollin_hosts::remote::HostAction;
use ollin_judgement::{ReplicaHealth, Standard};
use ollin_protocol::units::ReplicaId;
use ollin_schema::MemberChange;

use super::StepExecutor;
use crate::wanted::FileScope;

impl StepExecutor<'_> {
    /// Removes replica `id`, discards its log, starts it with the new files, adds it and promotes it. Each part can be repeated, so
    /// a later run finishes a renewal that was killed at any point.
    pub(super) async fn renew(&self, id: u64) -> Result<()> {
        let renewal = self.wanted.history.renewal.as_ref().context("the renewal is not recorded")?;
        let name = HostName::Replica(id);
        let host = self.observed.host(&name);
        let port = self.port_of_another(id).await?;
        let mut paths = differing(&self.rendered.replicas[&id], &host.files);
        paths.retain(|path| is_certificate_file(path));
        // The certificate is exchanged after the discard, so a host with the new one has no old log.
        if paths.contains(CERTIFICATE) {
            let removed = port.remove_member(id, self.timeout).await?;
            let data_directory = self.wanted.description.data_directory(id);
            self.fleet.host(&name)?.call(HostAction::Discard { removed: &removed, data_directory }).await?;
        }
        let is_half_installed = self.observed.replicas[&id].pending.is_some_and(|pending| !pending.has_started);
        if !paths.is_empty() || !host.is_running || is_half_installed {
            // The previous certificate is of no use any more, so a failure restores nothing.
            let start = HostAction::Restart { health_before: ReplicaHealth::Failing, usage: self.wanted.description.usage };
            self.send(start, (&name, FileScope::All), &paths).await?;
        }
        let replica = ReplicaId::new(id);
        let address = self.wanted.addresses[&id].clone();
        let fingerprint = self.wanted.fingerprints[&id].clone();
        port.change_members(&MemberChange::Add { replica, address, fingerprint, witness: false }, self.timeout).await?;
        if renewal.is_voter {
            port.change_members(&MemberChange::Promote { replica }, self.timeout).await?;
        }
        // A certificate that the companions refuse must not reach a second replica.
        let own = self.fleet.admin_port(id, &host.files).await?;
        let standard = Standard { health: ReplicaHealth::Idle, logins: renewal.logins_before.clone() };
        let is_reached = async || {
            self.require_reached(&renewal.reached_before).await?;
            self.require_standard(id, &own.status().await?, &standard).await
        };
        self.wait(self.timeout, is_reached).await
    }

    async fn port_of_another(&self, id: u64) -> Result<AdminPort> {
        let others = self.observed.replicas.iter().filter(|(other, _)| **other != id);
        let (other, replica) = others.max_by_key(|(_, replica)| replica.health).context("no other replica can be reached")?;
        self.fleet.admin_port(*other, &replica.host.files).await
    }
}
