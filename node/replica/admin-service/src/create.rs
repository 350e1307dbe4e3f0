//! Sets up a new cluster: an optional import of earlier duties, then the creation. There is no other way to open a cluster (rules
//! R7 and R9).

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{Binding, ClusterView, CommandError, CreateError, RulesVersion, SetupPhase, Usage, format_error_chain};
use ollin_doppelganger::check::{DoppelgangerCheck, SigningHistory};
use ollin_drop_in::database_name;
use ollin_guard::interchange::{ImportRisk, Interchange};
use ollin_protocol::official::Family;
use ollin_schema::view::DutiesImported;
use ollin_schema::{AcceptedRisk, ClusterCreated, CommandRefused, CreateRequest, DropInRequest, RefusalCode};

use crate::context::AdminContext;
use crate::family::require_schema;
use crate::refusal::{from_command_error, from_create_error, refused};
use crate::{node_settings, rules};

/// The time that cluster creation waits for replicas that are not reachable yet.
const REACHABLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between attempts to reach the other replicas during cluster creation.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// An import of duties that has passed validation but has not been written to the log yet.
pub(crate) struct ValidatedImport {
    file: Interchange,
    accepted: BTreeSet<ImportRisk>,
    accepted_for_creation: Vec<AcceptedRisk>,
    binding: Binding,
    family: Option<Family>,
}

impl AdminContext {
    /// Creates the cluster, and retries for a limited time while a replica is unreachable. Replicas that are started together do
    /// not all become ready at the same moment.
    pub(crate) async fn create_when_all_reachable(&self, order: &CreateRequest) -> Result<ClusterCreated, CommandRefused> {
        let deadline = Instant::now() + self.log.pace().extend(REACHABLE_TIMEOUT);
        loop {
            match self.create(order).await {
                Err(refused) if refused.code == RefusalCode::Unreachable && Instant::now() < deadline => {
                    tracing::info!(reason = refused.message, "cluster creation is waiting for all replicas to be reachable");
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Creates the cluster: raises its rules, binds it to the chain, the rollup and the attesters, and writes its first floor.
    async fn create(&self, order: &CreateRequest) -> Result<ClusterCreated, CommandRefused> {
        let (binding, family) = self.check_creation(order).await?;
        let usage = family.map_or(Usage::Native, |_| Usage::DropIn);
        let attesters: Vec<_> = binding.attesters.keys().copied().collect();
        // An upgrade would do this too, but would report a replica that is still starting with a code that is not retried.
        self.log.initialize_for_upgrade().await.map_err(|error| from_create_error(&error))?;
        if let Err(refusal) = rules::raise_to_newest(&self.log).await
            && family.is_some()
            && self.log.rules() < RulesVersion::DROP_IN
        {
            return Err(refusal);
        }
        self.declare(family).await?;
        // Read the time again, because slots may have begun during the search.
        let floor = self.begun_slot(usage).await?;
        self.log.create_cluster(binding, floor).await.map_err(|error| from_create_error(&error))?;
        // Try again, because a member that was missing above may have started since.
        let warnings = Vec::from_iter(self.raise_rules_or_warn().await);
        let view = self.log.view();
        // Report the floor that the log holds, because an import's stop line may have raised it above the requested floor.
        let floor = view.floor.unwrap_or(floor);
        tracing::info!(%floor, attesters = attesters.len(), "cluster created");
        let database = family.map(|_| database_name(&view.cluster_id));
        let ports = family.and(self.ports.as_ref());
        let database_url = ports.and_then(|ports| node_settings::database_url(ports, &view));
        let companion = ports.and_then(|ports| node_settings::companion(ports, &view));
        Ok(ClusterCreated { cluster_id: view.cluster_id, floor, attesters, family, database, database_url, companion, warnings })
    }

    /// Makes the checks of a creation, and returns the binding and the family that the cluster would get.
    async fn check_creation(&self, order: &CreateRequest) -> Result<(Binding, Option<Family>), CommandRefused> {
        let view = self.require_sealed()?;
        let chain = self.chain()?;
        let binding = self.binding_to_create(view.binding, order)?;
        let family = match (binding.attesters.values().any(|usage| *usage == Usage::DropIn), order.family) {
            (true, family) => Some(self.family_to_create(family)?),
            (false, Some(_)) => {
                return Err(refused(
                    RefusalCode::Family,
                    "--family is given, and no attester is drop-in: add --drop-in ADDRESS,...".to_owned(),
                ));
            }
            (false, None) => None,
        };
        let usage = family.map_or(Usage::Native, |_| Usage::DropIn);
        let begun = self.begun_slot(usage).await?;
        if let Some(stop_line) = family.and(view.floor) {
            self.require_recent(stop_line, begun, &order.accept)?;
        }
        let before = if view.phase == SetupPhase::Imported {
            SigningHistory::Imported(self.log.duties().into_iter().collect())
        } else {
            SigningHistory::Unknown
        };
        DoppelgangerCheck {
            binding: &binding,
            history: before,
            accept: &order.accept,
            slots: order.listen_slots,
            gossiped: self.gossiped_attestations(),
            closed: None,
        }
        .run(&chain.rollups, &chain.signers, begun)
        .await?;
        Ok((binding, family))
    }

    /// Makes the checks that raising the rules, importing `file` and creating the cluster would make, and changes nothing.
    pub(crate) async fn try_creation(
        &self,
        order: &CreateRequest,
        file: Option<&str>,
        schema_version: Option<i32>,
    ) -> Result<(), CommandRefused> {
        self.require_sealed()?;
        self.require_database_port()?;
        rules::try_raising(&self.log).await?;
        let Some(file) = file else { return self.check_creation(order).await.map(drop) };
        let import = self.parse_import(file, &order.accept, Usage::DropIn)?;
        let family = require_schema(self.family_to_create(order.family)?, schema_version)?;
        self.validate_creation(&ValidatedImport { family: Some(family), ..import }).await
    }

    /// Raises the rules of a cluster that was just created, and returns a warning if that fails. A member that is down does not
    /// prevent the creation, because an import may already have stopped the previous signers.
    async fn raise_rules_or_warn(&self) -> Option<String> {
        let reason = rules::raise_to_newest(&self.log).await.err()?.message;
        let version = self.log.rules();
        let warning = format!(
            "the cluster is created, but only with rules version {version}: {reason}. Later, run `ollin cluster upgrade --all`"
        );
        tracing::warn!("{warning}");
        Some(warning)
    }

    /// Returns the binding to create the cluster with. If an import or an interrupted creation has already bound attesters, it
    /// uses those. Otherwise it uses the attesters of the request and of the keystore.
    fn binding_to_create(&self, bound: Option<Binding>, order: &CreateRequest) -> Result<Binding, CommandRefused> {
        match bound {
            Some(bound) => match order.drop_in.iter().find(|attester| bound.attesters.get(*attester) != Some(&Usage::DropIn)) {
                // Name the rollup that this replica reads. If the log is bound to another rollup, it then refuses, and no
                // floor from the wrong slots is written.
                None => self.binding(bound.attesters),
                Some(attester) => {
                    let remedy = "create the cluster without --drop-in, then `ollin attester add`";
                    Err(refused(
                        RefusalCode::Rejected,
                        format!("the attesters are bound already, and {attester} not as drop-in: {remedy}"),
                    ))
                }
            },
            None if order.drop_in.is_empty() => {
                let (keystore, native) = (&self.chain()?.keystore, self.native_binding());
                native.map_err(|refusal| with_addresses(refusal, keystore.attesters().map(|entry| entry.address)))
            }
            None => {
                let native = self.native_binding().into_iter().flat_map(|native| native.attesters);
                self.binding(native.chain(order.drop_in.iter().map(|attester| (*attester, Usage::DropIn))))
            }
        }
    }

    /// Validates an import without writing anything. It must find every reason for a refusal in advance, because an import from
    /// PostgreSQL then locks the old signers out of their database, and a later refusal would leave no signer running.
    pub(crate) async fn validate_import(
        &self,
        file: &str,
        accept: &[AcceptedRisk],
        drop_in: Option<DropInRequest>,
    ) -> Result<ValidatedImport, CommandRefused> {
        let import = self.parse_import(file, accept, drop_in.map_or(Usage::Native, |_| Usage::DropIn))?;
        let family = drop_in.map(|order| self.family(&order)).transpose()?;
        if family.is_some() {
            self.require_creatable().await?;
        }
        Ok(ValidatedImport { family, ..import })
    }

    /// Makes the checks of an import that do not depend on the rules. The result has no family yet.
    fn parse_import(&self, file: &str, accept: &[AcceptedRisk], usage: Usage) -> Result<ValidatedImport, CommandRefused> {
        let file = Interchange::parse(file.as_bytes()).map_err(|error| refused(RefusalCode::File, format_error_chain(&error)))?;
        let (accepted_of_creation, doubts): (Vec<_>, _) = accept.iter().cloned().partition(AcceptedRisk::concerns_other_signers);
        let accepted = doubts.iter().map(|risk| ImportRisk::from_str(risk.as_str())).collect::<Result<BTreeSet<_>, _>>();
        let accepted = accepted.map_err(|error| refused(RefusalCode::Accept, error.to_string()))?;
        let binding = match usage {
            Usage::DropIn => self.binding(file.attesters().keys().map(|attester| (*attester, Usage::DropIn)))?,
            Usage::Native => self.native_binding()?,
        };
        file.command(&binding, &accepted).map_err(|error| from_create_error(&error.into()))?;
        let view = self.require_sealed()?;
        if view.phase == SetupPhase::Imported || view.binding.is_some_and(|bound| bound != binding) {
            let remedy = "`ollin cluster create` opens it, and `ollin attester add --after` takes further attesters";
            return Err(refused(
                RefusalCode::Rejected,
                format!("the import is out of order, because the cluster is {} already: {remedy}", view.phase),
            ));
        }
        Ok(ValidatedImport { file, accepted, accepted_for_creation: accepted_of_creation, binding, family: None })
    }

    /// Runs the checks that cluster creation would make after this import. They are run only in a dry run. A real import has
    /// already locked the previous signers' database, so refusing it would leave no signer running.
    pub(crate) async fn validate_creation(&self, import: &ValidatedImport) -> Result<(), CommandRefused> {
        let ValidatedImport { file, accepted_for_creation: accept, binding, family, .. } = import;
        let begun = self.begun_slot(family.map_or(Usage::Native, |_| Usage::DropIn)).await?;
        if family.is_some() {
            self.require_recent(file.stop_line(), begun, accept)?;
        }
        let before = SigningHistory::Imported(file.duties().clone());
        let chain = self.chain()?;
        DoppelgangerCheck { binding, history: before, accept, slots: None, gossiped: self.gossiped_attestations(), closed: None }
            .run(&chain.rollups, &chain.signers, begun)
            .await
    }

    /// Checks that the cluster can be created right after an import, because official nodes cannot sign in between. Creation
    /// needs L1, a correct clock and a quorum, and the nodes then need the database port.
    async fn require_creatable(&self) -> Result<(), CommandRefused> {
        self.require_database_port()?;
        self.begun_slot(Usage::DropIn).await?;
        let deadline = Instant::now() + self.log.pace().extend(REACHABLE_TIMEOUT);
        while self.log.drop_in().time_since_leader_contact().is_none() {
            if Instant::now() >= deadline {
                return Err(refused(
                    RefusalCode::Unreachable,
                    "no quorum of the replicas answers: start them, and look at `ollin status`".to_owned(),
                ));
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        Ok(())
    }

    fn require_database_port(&self) -> Result<(), CommandRefused> {
        if self.ports.as_ref().is_none_or(|ports| ports.database_port.is_none()) {
            return Err(refused(
                RefusalCode::Rejected,
                "this replica has no port for official nodes: set OLLIN_DATABASE_PORT first".to_owned(),
            ));
        }
        Ok(())
    }

    pub(crate) async fn import(&self, import: &ValidatedImport) -> Result<(), CommandRefused> {
        self.declare(import.family).await?;
        self.log
            .import_duties(import.binding.clone(), &import.file, &import.accepted)
            .await
            .map_err(|error| from_create_error(&error))
    }

    async fn declare(&self, family: Option<Family>) -> Result<(), CommandRefused> {
        let Some(family) = family else { return Ok(()) };
        self.log.drop_in().declare_family(family).await.map_err(|error| from_create_error(&error))
    }

    fn require_sealed(&self) -> Result<ClusterView, CommandRefused> {
        let view = self.log.view();
        // A halted replica may have lost its log, so its phase says nothing about the cluster.
        if let Some(reason) = view.halted {
            Err(from_command_error(&CommandError::Halted { reason }))
        } else if view.phase == SetupPhase::Open {
            Err(from_create_error(&CreateError::Exists { replica: view.replica }))
        } else {
            Ok(view)
        }
    }
}

impl ValidatedImport {
    pub(crate) fn summary(&self, cluster_id: String) -> DutiesImported {
        let listed = self.file.attesters();
        DutiesImported {
            cluster_id,
            duties: self.file.duties().len(),
            attesters: listed.keys().copied().collect(),
            unlisted: self.binding.attesters.keys().copied().filter(|attester| !listed.contains_key(attester)).collect(),
            stop_line: self.file.stop_line(),
        }
    }
}

/// Completes a refusal that ends with the advice to add `--drop-in`. For a creation, that flag needs the attesters' addresses.
fn with_addresses(refusal: CommandRefused, in_keystore: impl Iterator<Item = Address>) -> CommandRefused {
    let addresses = match in_keystore.map(|address| address.to_string()).collect::<Vec<_>>().join(",") {
        list if list.is_empty() => "ADDRESS,... with the attesters of the nodes' keystores".to_owned(),
        list => format!("{list} (the attesters of this replica's keystore)"),
    };
    CommandRefused { message: format!("{} {addresses}", refusal.message), ..refusal }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_to_add_drop_in_has_the_keystores_addresses_or_says_where_to_find_them() {
        let advice = |keys: &[Address]| {
            with_addresses(refused(RefusalCode::Native, "add --drop-in".to_owned()), keys.iter().copied()).message
        };
        let [one, two] = [1, 2].map(Address::repeat_byte);
        assert!(advice(&[one, two]).starts_with(&format!("add --drop-in {one},{two} ")));
        assert!(advice(&[]).starts_with("add --drop-in ADDRESS,... with the attesters of the nodes"));
    }
}
