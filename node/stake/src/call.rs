//! The transactions of a command, as they are shown before and after they are sent.

use std::fmt;

use alloy::primitives::{Address, B256, Bytes};
use alloy::sol_types::SolCall;
use serde::Serialize;

/// One transaction.
#[derive(Debug, Serialize)]
pub(crate) struct Call {
    /// What it does, for whoever is to sign it.
    pub(crate) explanation: String,
    pub(crate) function: &'static str,
    pub(crate) to: Address,
    /// Ether that goes with it: none, but wallets ask.
    value: &'static str,
    pub(crate) data: Bytes,
    /// What the simulation needed; `None` while the call depends on an approval that is not mined.
    pub(crate) gas: Option<u64>,
    /// Once it is mined.
    pub(crate) hash: Option<B256>,
    #[serde(skip)]
    pub(crate) awaits_approval: bool,
}

impl Call {
    pub(crate) fn new<C: SolCall>(to: Address, call: &C, explanation: String) -> Self {
        let data = call.abi_encode().into();
        Self { explanation, function: C::SIGNATURE, to, value: "0", data, gas: None, hash: None, awaits_approval: false }
    }
}

/// The answer of a command that sends, or prints what it would send.
#[derive(Debug, Serialize)]
pub(crate) struct Plan {
    pub(crate) chain_id: u64,
    /// `None`: anybody may send them.
    pub(crate) from: Option<Address>,
    pub(crate) transactions: Vec<Call>,
    /// What to do when they are mined.
    pub(crate) next: String,
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Call { explanation, function, to, value, data, gas, hash, .. } in &self.transactions {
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
