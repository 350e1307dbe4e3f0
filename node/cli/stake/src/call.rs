//! The L1 transactions of a staking command, in the form that is shown to the operator before and after sending.

use std::fmt;

use alloy::primitives::{Address, B256, Bytes};
use alloy::sol_types::SolCall;
use serde::Serialize;

/// One L1 transaction of a staking command, with the results of simulating and sending it.
#[derive(Debug, Serialize)]
pub(crate) struct StakeCall {
    /// A description of the transaction's effect, for the person who will sign it.
    pub(crate) explanation: String,
    pub(crate) function: &'static str,
    pub(crate) to: Address,
    /// The amount of ether to send. It is always zero, but is shown because wallets require it.
    value: &'static str,
    pub(crate) data: Bytes,
    /// The gas used when the transaction was simulated. It is `None` while the transaction cannot be simulated, because it needs
    /// a token approval that is not yet mined.
    pub(crate) gas: Option<u64>,
    /// The transaction hash, set once the transaction is mined.
    pub(crate) hash: Option<B256>,
    #[serde(skip)]
    pub(crate) awaits_approval: bool,
}

impl StakeCall {
    pub(crate) fn new<C: SolCall>(to: Address, call: &C, explanation: String) -> Self {
        let data = call.abi_encode().into();
        Self { explanation, function: C::SIGNATURE, to, value: "0", data, gas: None, hash: None, awaits_approval: false }
    }
}

/// The output of a staking command. It lists the transactions that were sent or, with `--print`, that the operator should send.
#[derive(Debug, Serialize)]
pub(crate) struct StakePlan {
    pub(crate) chain_id: u64,
    /// The sending account, or `None` if any account may send the transactions.
    pub(crate) from: Option<Address>,
    pub(crate) transactions: Vec<StakeCall>,
    /// Instructions for the operator on what to do after the transactions are mined.
    pub(crate) next: String,
}

impl fmt::Display for StakePlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for StakeCall { explanation, function, to, value, data, gas, hash, .. } in &self.transactions {
            if let Some(hash) = hash {
                writeln!(f, "mined: {hash}")?;
                continue;
            }
            let from = self.from.map_or_else(|| "anybody".to_owned(), |from| from.to_string());
            let simulated =
                gas.map_or_else(|| "not before the approval is mined".to_owned(), |gas| format!("succeeds, {gas} gas"));
            writeln!(f, "{explanation}\n  chain      {}\n  from       {from}\n  to         {to}", self.chain_id)?;
            writeln!(f, "  value      {value}\n  function   {function}\n  data       {data}\n  simulated  {simulated}\n")?;
        }
        writeln!(f, "{}", self.next)
    }
}
