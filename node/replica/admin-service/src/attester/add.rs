//! Adds attesters to a cluster that has been created (rules R7 and R9). An attester's floor covers every slot that has begun, and
//! the stop line of the key's previous signer.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_consensus::{CreateError, SetupPhase, Usage};
use ollin_doppelganger::check::{DoppelgangerCheck, SigningHistory, convert_stop_line};
use ollin_guard::CommandRejection;
use ollin_guard::interchange::ImportRefusal;
use ollin_guard::limit::{MAX_ATTESTERS, MAX_KNOWN_ATTESTERS};
use ollin_protocol::units::Slot;
use ollin_schema::view::{AttesterChanged, AttestersChanged};
use ollin_schema::{AcceptedRisk, AddAttestersRequest, CommandRefused, DropInRequest, RefusalCode};
use ollin_text::counted_as;

use super::batch_deadline;
use crate::context::AdminContext;
use crate::refusal::{from_command_error, from_create_error, refused};

/// The last slot in which each attester's previous signer may sign, in the slots of the cluster's first rollup.
type StopLines = BTreeMap<Address, Slot>;

impl AdminContext {
    /// Adds one attester with the options of `request`. Refuses an attester that the cluster knows already.
    pub(crate) async fn add_one(
        &self,
        attester: Address,
        request: &AddAttestersRequest,
    ) -> Result<AttesterChanged, CommandRefused> {
        let stop_lines = self.validate_addition(request)?;
        if let Some(known) = self.log.attester(&attester) {
            let released = known.released.map(|last_slot| CommandRejection::Released { attester, last_slot });
            return Err(refused(
                RefusalCode::Rejected,
                released.unwrap_or(CommandRejection::AlreadyBound { attester }).to_string(),
            ));
        }
        self.add_new(&[attester].into(), &stop_lines, request).await?;
        self.addition_response(attester, &stop_lines)
    }

    /// Adds the attesters of `request` that the cluster does not know yet. If one of them is refused, none is added.
    pub(crate) async fn add_several(&self, request: &AddAttestersRequest) -> Result<AttestersChanged, CommandRefused> {
        let (all, stop_lines) = (&request.attesters | &request.keystore, self.validate_addition(request)?);
        self.check_batch(&all)?;
        let (mut new, mut result) = (BTreeSet::new(), AttestersChanged::default());
        for attester in all {
            match self.log.attester(&attester).map(|state| (state.usage, state.released)) {
                None => new.extend([attester]),
                Some((_, Some(last_slot))) if request.attesters.contains(&attester) => {
                    return Err(refused(RefusalCode::Rejected, CommandRejection::Released { attester, last_slot }.to_string()));
                }
                Some((_, Some(_))) => result.released.push(attester),
                Some((bound, None)) if bound != usage(request) => {
                    let message = format!("attester {attester} is bound as {bound}, which cannot be changed: leave it out");
                    return Err(refused(RefusalCode::Rejected, message));
                }
                Some((_, None)) => result.unchanged.push(self.addition_response(attester, &stop_lines)?),
            }
        }
        if !new.is_empty() {
            self.add_new(&new, &stop_lines, request).await?;
        }
        result.changed = new.iter().map(|attester| self.addition_response(*attester, &stop_lines)).collect::<Result<_, _>>()?;
        Ok(result)
    }

    /// Writes attesters to the log, which skips those that are bound already. The caller has made the checks of rule R9.
    pub(crate) async fn bind_attesters(
        &self,
        attesters: &BTreeSet<Address>,
        usage: Usage,
        floor: Slot,
    ) -> Result<(), CommandRefused> {
        let added = self
            .log
            .add_attesters(attesters, usage, floor, batch_deadline(attesters, self.log.pace()))
            .await
            .map_err(not_added)?;
        if let Some(first) = added.first() {
            tracing::warn!(attesters = added.len(), %first, %usage, %floor, "attesters added");
        }
        Ok(())
    }

    /// Makes the checks that do not depend on the attesters, and returns the request's stop lines.
    fn validate_addition(&self, request: &AddAttestersRequest) -> Result<StopLines, CommandRefused> {
        let Some(order) = &request.drop_in else { return self.native_binding().map(|_| request.after.clone()) };
        let chain = self.chain()?;
        let first = chain.rollup.rollup();
        let (chain_id, rollup) = order.after_of.unwrap_or((first.chain_id, first.address));
        let Some(of_file) = chain.rollups.get(rollup).filter(|_| chain_id == first.chain_id) else {
            let other =
                ImportRefusal::OtherRollup { chain_id, rollup, bound_chain_id: first.chain_id, bound_rollup: first.address };
            return Err(refused(RefusalCode::File, other.to_string()));
        };
        self.family(order)?;
        // Check now what the signing log would refuse later, because the family is written first and cannot be changed
        // afterwards.
        if self.log.view().phase != SetupPhase::Open {
            let message = "the cluster is not created: name the attester in `ollin cluster create --drop-in`";
            return Err(refused(RefusalCode::Rejected, message.to_owned()));
        }
        let (from, to) = (of_file.schedule(), chain.rollup.schedule());
        Ok(request.after.iter().map(|(attester, line)| (*attester, convert_stop_line(*line, &from, &to))).collect())
    }

    async fn add_new(
        &self,
        new: &BTreeSet<Address>,
        stop_lines: &StopLines,
        request: &AddAttestersRequest,
    ) -> Result<(), CommandRefused> {
        self.require_room(new.len())?;
        let begun = match &request.drop_in {
            Some(order) => self.prepare_drop_in(new, stop_lines, order, &request.accept).await?,
            None => self.prepare_native(new, stop_lines).await?,
        };
        let mut by_floor: BTreeMap<Slot, BTreeSet<Address>> = BTreeMap::new();
        for attester in new {
            by_floor.entry(stop_lines.get(attester).map_or(begun, |line| begun.max(*line))).or_default().insert(*attester);
        }
        for (floor, attesters) in by_floor {
            self.bind_attesters(&attesters, usage(request), floor).await?;
        }
        Ok(())
    }

    /// Checks that this replica holds the keys, and returns the latest slot that may have begun.
    async fn prepare_native(&self, new: &BTreeSet<Address>, stop_lines: &StopLines) -> Result<Slot, CommandRefused> {
        let keystore = &self.chain()?.keystore;
        if let Some(attester) = new.iter().find(|attester| !keystore.holds(attester)) {
            let message = format!(
                "this replica's keystore holds no key of {attester}: put it into the keystore of every replica and restart \
                 them one by one, then add it"
            );
            return Err(refused(RefusalCode::NoKey, message));
        }
        if let Some(attester) = new.iter().find(|attester| !stop_lines.is_empty() && !stop_lines.contains_key(*attester)) {
            return Err(refused(
                RefusalCode::File,
                format!("the file of --after does not list attester {attester}: add it separately"),
            ));
        }
        self.begun_slot_as_leader(Usage::Native).await
    }

    /// Looks for another signer of the keys, records the family, and returns the latest slot that may have begun. This replica
    /// does not need to hold the keys.
    async fn prepare_drop_in(
        &self,
        new: &BTreeSet<Address>,
        stop_lines: &StopLines,
        order: &DropInRequest,
        accept: &[AcceptedRisk],
    ) -> Result<Slot, CommandRefused> {
        let binding = &self.binding(new.iter().map(|attester| (*attester, Usage::DropIn)))?;
        let begun = self.begun_slot_as_leader(Usage::DropIn).await?;
        if let Some(oldest) = new.iter().filter_map(|attester| stop_lines.get(attester)).min() {
            self.require_recent(*oldest, begun, accept)?;
        }
        let history = SigningHistory::StopLines(stop_lines.clone());
        let (chain, gossiped, closed) = (self.chain()?, self.gossiped_attestations(), self.log.closed());
        DoppelgangerCheck { binding, history, accept, slots: None, gossiped, closed }
            .run(&chain.rollups, &chain.signers, begun)
            .await?;
        self.log.drop_in().declare_family(self.family(order)?).await.map_err(not_added)?;
        // Read the time again, because slots may have begun during the search.
        self.begun_slot_as_leader(Usage::DropIn).await
    }

    /// Returns the number of attesters that can still be added.
    pub(crate) fn room_for_attesters(&self) -> usize {
        let known = self.log.attesters();
        let counted = known.iter().filter(|(_, state)| state.released.is_none()).count();
        MAX_ATTESTERS.saturating_sub(counted).min(MAX_KNOWN_ATTESTERS.saturating_sub(known.len()))
    }

    /// Refuses a batch that does not fit, before L1 is searched and before any part of the batch is written.
    pub(crate) fn require_room(&self, count: usize) -> Result<(), CommandRefused> {
        let room = self.room_for_attesters();
        if count <= room {
            return Ok(());
        }
        let remedy = "release unused attesters, or use another cluster";
        let attesters = counted_as(count, "attester is", "attesters are");
        Err(refused(RefusalCode::Rejected, format!("{attesters} new, and the cluster has room for {room}: {remedy}")))
    }

    /// Returns the floor of a bound attester. Fails if an earlier or automatic addition has left it below the stop line.
    fn addition_response(&self, attester: Address, stop_lines: &StopLines) -> Result<AttesterChanged, CommandRefused> {
        let own = self.log.attester(&attester).and_then(|state| state.floor);
        let of_cluster = self.log.first_rollup().view().and_then(|rollup| rollup.floor);
        let floor = own.or(of_cluster).unwrap_or_default();
        if let Some(line) = stop_lines.get(&attester).filter(|line| Some(**line) > own.max(of_cluster)) {
            let message = format!(
                "attester {attester} is bound already and signs after slot {floor}, but its previous signer may sign up to slot \
                 {line}: stop that signer now, and leave the attester out"
            );
            return Err(refused(RefusalCode::Rejected, message));
        }
        Ok(self.attester_response(attester, floor))
    }
}

fn usage(request: &AddAttestersRequest) -> Usage {
    if request.drop_in.is_some() { Usage::DropIn } else { Usage::Native }
}

fn not_added(error: CreateError) -> CommandRefused {
    if let CreateError::Command(error) = &error { from_command_error(error) } else { from_create_error(&error) }
}
