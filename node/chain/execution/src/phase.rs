//! Runs the three public phases of one transaction (setup, application and teardown) and computes its fee.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/public_tx_simulator`.

use std::ops::Range;

use ollin_avm::{AvmHost, CallEnd, CallOutcome, Context, DebugLog, Globals, RevertCause, Trap};
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Gas, KernelEnd, PhaseInput, PublicCallRequest, PublicPart, Tx};

use crate::invalid::InvalidReason;
use crate::journal::TxJournal;
use crate::mode::ExecutionMode;
use crate::private::{PrivateEffects, PrivateEffectsPart, saturating_sub_gas};
use crate::skip_reason::{ExecutionFailure, SkipReason};
use crate::state::{BlockConditions, ExecutionState};
use ollin_world_state::PublishedContracts;

/// The bit of a transaction's revert code that is set if its application phase reverted.
const APPLICATION_REVERTED: u8 = 1;
const TEARDOWN_REVERTED: u8 = 2;

#[derive(Debug)]
pub struct ExecutedTx {
    /// The state changes and logs that go into the block.
    pub effect: TxEffect,
    /// The gas that the fee is charged for and that counts as mana. It includes the whole teardown gas limit, because the fee
    /// must be known before the teardown runs.
    pub billed_gas: Gas,
    /// The gas actually used. Unlike `billed_gas`, it counts only the part of the teardown limit that was consumed.
    pub total_gas: Gas,
    /// The gas used by all public calls together.
    pub public_gas: Gas,
    /// The gas used by the teardown call, which is included in `public_gas`.
    pub teardown_gas: Gas,
    /// The outcomes of the transaction's top-level public calls. Calls that never ran have no entry.
    pub calls: Vec<CallOutcome>,
    /// The range of `calls` that belongs to the application phase.
    pub application: Range<usize>,
    /// The reason for the transaction's first revert, or `None` if no phase reverted.
    pub revert: Option<PhaseRevert>,
    pub(crate) published: PublishedContracts,
}

/// The reason why a phase of a transaction was reverted.
#[derive(Debug)]
pub struct PhaseRevert {
    /// The cause of the revert. Its call stack is empty if the failure was not in a public call, but in adding the transaction's
    /// revertible private effects.
    pub cause: RevertCause,
    /// The last nullifier that was rejected as a duplicate before the revert, if any.
    pub duplicate: Option<Fr>,
}

struct Phases<'a> {
    tx: &'a Tx,
    journal: TxJournal<'a>,
    globals: Globals,
    prices: GasFees,
    /// The remaining gas, which the setup and application phases share.
    gas_left: Gas,
    teardown_gas_left: Gas,
    teardown_gas: Gas,
    calls: Vec<CallOutcome>,
    application: Range<usize>,
    revert: Option<PhaseRevert>,
}

pub(crate) fn execute(
    state: &ExecutionState,
    tx: &Tx,
    private: PrivateEffects,
    purpose: ExecutionMode,
) -> Result<ExecutedTx, SkipReason> {
    let mut phases = Phases::new(tx, TxJournal::begin(state, tx, &private.non_revertible, purpose), &state.conditions)?;
    let revert_code = match &tx.data.end {
        KernelEnd::Rollup(_) => 0,
        KernelEnd::Public(part) => phases.run(part, &private.revertible)?,
    };
    let billed_gas = phases.billed_gas();
    let Phases { journal, prices, teardown_gas_left, teardown_gas, calls, application, revert, .. } = phases;
    let total_gas = saturating_sub_gas(billed_gas, teardown_gas_left);
    // Subtracting `gas_used` also removes the whole teardown gas limit, so the gas that the teardown really used is added back.
    let public_gas = saturating_sub_gas(billed_gas, saturating_sub_gas(tx.data.gas_used, teardown_gas));
    let effect = journal.finish(revert_code, billed_gas.fee(&prices))?;
    let mut published = private.non_revertible.published;
    if revert_code == 0 {
        published.extend(private.revertible.published);
    }
    Ok(ExecutedTx { effect, billed_gas, total_gas, public_gas, teardown_gas, calls, application, revert, published })
}

impl<'a> Phases<'a> {
    fn new(tx: &'a Tx, journal: TxJournal<'a>, conditions: &BlockConditions) -> Result<Self, InvalidReason> {
        let (constants, &BlockConditions { block, timestamp, gas_fees, .. }) = (&tx.data.constants, conditions);
        // Stateless validation has already checked that these two values match the chain's.
        let (chain_id, version) = (constants.chain_id, constants.rollup_version);
        let debug_cells = journal.purpose.debug_cells();
        Ok(Self {
            tx,
            journal,
            globals: Globals { chain_id, version, block, timestamp, gas_fees, transaction_fee: Fr::ZERO, debug_cells },
            prices: constants.gas_settings.effective_fees(&gas_fees).map_err(|_| InvalidReason::FeePerGas)?,
            gas_left: saturating_sub_gas(constants.gas_settings.gas_limits, tx.data.gas_used),
            teardown_gas_left: Gas::default(),
            teardown_gas: Gas::default(),
            calls: Vec::new(),
            application: 0..0,
            revert: None,
        })
    }

    /// Runs the three phases and returns the revert code. A revert in the application or the teardown rolls back to the end of
    /// setup, so a teardown revert also undoes the application.
    fn run(&mut self, part: &PublicPart, revertible: &'a PrivateEffectsPart) -> Result<u8, SkipReason> {
        if self.tx.data.fee_payer.is_zero() && !self.journal.purpose.waives_payment() {
            return Err(ExecutionFailure::NoPayer.into());
        }
        if let Some(contract) = self.run_until_revert(&part.non_revertible)? {
            return Err(ExecutionFailure::Setup(contract).into());
        }
        let (after_setup, mut revert_code) = (self.journal.mark(), 0);
        let setup_calls = self.calls.len();
        if !self.application(&part.revertible, revertible)? {
            revert_code |= APPLICATION_REVERTED;
            self.journal.undo(after_setup);
        }
        self.application = setup_calls..self.calls.len();
        if !part.teardown.is_empty() && self.teardown(&part.teardown)? != CallEnd::Returned {
            revert_code |= TEARDOWN_REVERTED;
            self.journal.undo(after_setup);
        }
        Ok(revert_code)
    }

    /// Inserts the revertible private effects and runs the application calls. Returns true if nothing reverted.
    fn application(&mut self, phase: &PhaseInput, revertible: &'a PrivateEffectsPart) -> Result<bool, SkipReason> {
        match self.journal.insert_revertible(revertible) {
            Ok(()) => Ok(self.run_until_revert(phase)?.is_none()),
            Err(Trap::Halt(halt)) => {
                self.note_revert(&RevertCause {
                    stack: Vec::new(),
                    end: CallEnd::Halted(halt),
                    output: Vec::new(),
                    offsets: Vec::new(),
                });
                Ok(false)
            }
            Err(Trap::Host(left)) => Err(left),
        }
    }

    fn teardown(&mut self, request: &PublicCallRequest) -> Result<CallEnd, SkipReason> {
        self.globals.transaction_fee = self.billed_gas().fee(&self.prices);
        let limits = self.tx.data.constants.gas_settings.teardown_gas_limits;
        let (end, gas_left) = self.call(request, limits)?;
        (self.teardown_gas_left, self.teardown_gas) = (gas_left, saturating_sub_gas(limits, gas_left));
        Ok(end)
    }

    /// Runs the calls of a phase in order until a call fails, and returns the contract address of the failed call.
    fn run_until_revert(&mut self, phase: &PhaseInput) -> Result<Option<Fr>, SkipReason> {
        for request in phase.calls() {
            let (end, gas_left) = self.call(request, self.gas_left)?;
            self.gas_left = gas_left;
            if end != CallEnd::Returned {
                return Ok(Some(request.contract_address));
            }
        }
        Ok(None)
    }

    fn call(&mut self, request: &PublicCallRequest, gas: Gas) -> Result<(CallEnd, Gas), SkipReason> {
        let context =
            Context { address: request.contract_address, sender: request.msg_sender, is_static: request.is_static_call, gas };
        let outcome = ollin_avm::call(&mut self.journal, &self.globals, context, self.tx.calldata_of(request.calldata_hash))?;
        let ended = (outcome.end, outcome.gas_left);
        self.globals.debug_cells -= outcome.debug_logs.iter().map(DebugLog::cells).sum::<usize>();
        if let Some(cause) = &outcome.cause {
            self.note_revert(cause);
        }
        self.calls.push(outcome);
        Ok(ended)
    }

    fn note_revert(&mut self, cause: &RevertCause) {
        self.revert.get_or_insert_with(|| PhaseRevert { cause: cause.clone(), duplicate: self.journal.duplicate });
    }

    const fn billed_gas(&self) -> Gas {
        saturating_sub_gas(self.tx.data.constants.gas_settings.gas_limits, self.gas_left)
    }
}
