//! One transaction from its private effects to its fee: setup, application, teardown.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/public_tx_simulator`.

use std::ops::Range;

use ollin_avm::{Cause, Context, DebugLog, End, Globals, Host, Outcome, Trap};
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Gas, KernelEnd, PhaseInput, PublicCallRequest, PublicPart, Tx};

use crate::invalid::Invalid;
use crate::journal::Journal;
use crate::left::{Failure, Left};
use crate::private::{Half, Private, less};
use crate::purpose::Purpose;
use crate::state::{Conditions, State};
use ollin_world_state::Published;

/// Bits of a revert code.
const APPLICATION_REVERTED: u8 = 1;
const TEARDOWN_REVERTED: u8 = 2;

/// What a transaction comes to.
#[derive(Debug)]
pub struct Executed {
    /// What the chain gets.
    pub effect: TxEffect,
    /// What is paid for and counts as mana: with the whole limit of a teardown, whose code is told the fee.
    pub billed_gas: Gas,
    /// With only as much as the teardown has used.
    pub total_gas: Gas,
    /// What all public calls have used.
    pub public_gas: Gas,
    /// The teardown's part of that.
    pub teardown_gas: Gas,
    /// Of the calls that private functions have asked for, as far as they were run.
    pub calls: Vec<Outcome>,
    /// Which of `calls` are the application's.
    pub application: Range<usize>,
    /// The first revert, if the effect's code tells of one.
    pub revert: Option<Revert>,
    pub(crate) published: Published,
}

/// Why a phase was taken back.
#[derive(Debug)]
pub struct Revert {
    /// Its stack is empty if no call has failed, but the insertion of the revertible private effects.
    pub cause: Cause,
    /// The last nullifier up to then that was refused as a duplicate.
    pub duplicate: Option<Fr>,
}

struct Phases<'a> {
    tx: &'a Tx,
    journal: Journal<'a>,
    globals: Globals,
    prices: GasFees,
    /// Setup and application share it.
    gas_left: Gas,
    teardown_gas_left: Gas,
    teardown_gas: Gas,
    calls: Vec<Outcome>,
    application: Range<usize>,
    revert: Option<Revert>,
}

pub(crate) fn execute(state: &State, tx: &Tx, private: Private, purpose: Purpose) -> Result<Executed, Left> {
    let mut phases = Phases::new(tx, Journal::begin(state, tx, &private.non_revertible, purpose), &state.conditions)?;
    let revert_code = match &tx.data.end {
        KernelEnd::Rollup(_) => 0,
        KernelEnd::Public(part) => phases.run(part, &private.revertible)?,
    };
    let billed_gas = phases.billed_gas();
    let Phases { journal, prices, teardown_gas_left, teardown_gas, calls, application, revert, .. } = phases;
    let total_gas = less(billed_gas, teardown_gas_left);
    // The kernels' count holds the whole limit of the teardown.
    let public_gas = less(billed_gas, less(tx.data.gas_used, teardown_gas));
    let effect = journal.finish(revert_code, billed_gas.fee(&prices))?;
    let mut published = private.non_revertible.published;
    if revert_code == 0 {
        published.extend(private.revertible.published);
    }
    Ok(Executed { effect, billed_gas, total_gas, public_gas, teardown_gas, calls, application, revert, published })
}

impl<'a> Phases<'a> {
    fn new(tx: &'a Tx, journal: Journal<'a>, conditions: &Conditions) -> Result<Self, Invalid> {
        let (constants, &Conditions { block, timestamp, gas_fees, .. }) = (&tx.data.constants, conditions);
        // The validators of form have compared them with the chain's.
        let (chain_id, version) = (constants.chain_id, constants.rollup_version);
        let debug_cells = journal.purpose.debug_cells();
        Ok(Self {
            tx,
            journal,
            globals: Globals { chain_id, version, block, timestamp, gas_fees, transaction_fee: Fr::ZERO, debug_cells },
            prices: constants.gas_settings.effective_fees(&gas_fees).map_err(|_| Invalid::FeePerGas)?,
            gas_left: less(constants.gas_settings.gas_limits, tx.data.gas_used),
            teardown_gas_left: Gas::default(),
            teardown_gas: Gas::default(),
            calls: Vec::new(),
            application: 0..0,
            revert: None,
        })
    }

    /// Gives the revert code. Either revert goes back to the end of the setup: the teardown's takes the application with it.
    fn run(&mut self, part: &PublicPart, revertible: &'a Half) -> Result<u8, Left> {
        if self.tx.data.fee_payer.is_zero() && !self.journal.purpose.waives_payment() {
            return Err(Failure::NoPayer.into());
        }
        if let Some(contract) = self.first_revert(&part.non_revertible)? {
            return Err(Failure::Setup(contract).into());
        }
        let (after_setup, mut revert_code) = (self.journal.mark(), 0);
        let setup_calls = self.calls.len();
        if !self.application(&part.revertible, revertible)? {
            revert_code |= APPLICATION_REVERTED;
            self.journal.undo(after_setup);
        }
        self.application = setup_calls..self.calls.len();
        if !part.teardown.is_empty() && self.teardown(&part.teardown)? != End::Returned {
            revert_code |= TEARDOWN_REVERTED;
            self.journal.undo(after_setup);
        }
        Ok(revert_code)
    }

    /// Whether it went through.
    fn application(&mut self, phase: &PhaseInput, revertible: &'a Half) -> Result<bool, Left> {
        match self.journal.insert_revertible(revertible) {
            Ok(()) => Ok(self.first_revert(phase)?.is_none()),
            Err(Trap::Halt(halt)) => {
                self.note_revert(&Cause { stack: Vec::new(), end: End::Halted(halt), output: Vec::new(), offsets: Vec::new() });
                Ok(false)
            }
            Err(Trap::Host(left)) => Err(left),
        }
    }

    fn teardown(&mut self, request: &PublicCallRequest) -> Result<End, Left> {
        self.globals.transaction_fee = self.billed_gas().fee(&self.prices);
        let limits = self.tx.data.constants.gas_settings.teardown_gas_limits;
        let (end, gas_left) = self.call(request, limits)?;
        (self.teardown_gas_left, self.teardown_gas) = (gas_left, less(limits, gas_left));
        Ok(end)
    }

    /// Runs the calls of a phase until one does not return, and names its contract.
    fn first_revert(&mut self, phase: &PhaseInput) -> Result<Option<Fr>, Left> {
        for request in phase.calls() {
            let (end, gas_left) = self.call(request, self.gas_left)?;
            self.gas_left = gas_left;
            if end != End::Returned {
                return Ok(Some(request.contract_address));
            }
        }
        Ok(None)
    }

    fn call(&mut self, request: &PublicCallRequest, gas: Gas) -> Result<(End, Gas), Left> {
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

    fn note_revert(&mut self, cause: &Cause) {
        self.revert.get_or_insert_with(|| Revert { cause: cause.clone(), duplicate: self.journal.duplicate });
    }

    const fn billed_gas(&self) -> Gas {
        less(self.tx.data.constants.gas_settings.gas_limits, self.gas_left)
    }
}
