//! Remembers a provider's number and wallet in the current folder, so that a run without `--wallet` does not undo one with it.

use std::collections::BTreeMap;

use alloy::primitives::Address;
use ollin_console::errln;
use ollin_schema::RefusalCode;
use ollin_text::{comma_separated, limit};
use serde::{Deserialize, Serialize};

use super::{RewardsArgs, json_file};
use crate::error::StakeError;

const FILE: &str = ".ollin-provider";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Provider {
    chain_id: u64,
    pub(super) number: u64,
    /// The wallet that gets all rewards, or `None` if each delegation's Split does.
    pub(super) wallet: Option<Address>,
}

/// The providers' wallets, by chain id and by the provider's number.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct RememberedProviders(BTreeMap<u64, BTreeMap<u64, Option<Address>>>);

impl RememberedProviders {
    pub(super) fn read() -> Result<Self, StakeError> {
        json_file::read(FILE, limit::SETTINGS).map_err(|error| {
            StakeError::refused(
                RefusalCode::Folder,
                format!("{FILE} cannot be read ({error}): delete it, and give --provider and any --wallet again"),
            )
        })
    }

    /// Returns the provider that the arguments name, with remembered values for those that they leave out.
    pub(super) fn complete(&self, arguments: &RewardsArgs, chain_id: u64) -> Result<Provider, StakeError> {
        let known = Vec::from_iter(self.0.get(&chain_id).into_iter().flat_map(BTreeMap::keys).copied());
        let number = match (arguments.provider, known.as_slice()) {
            (Some(number), _) | (None, &[number]) => number,
            (None, []) => {
                return Err(StakeError::refused(RefusalCode::Setting, "--provider: give your number in the staking registry"));
            }
            (None, several) => {
                let message = format!("--provider: this folder knows the providers {}, so name one", comma_separated(several));
                return Err(StakeError::refused(RefusalCode::Setting, message));
            }
        };
        let remembered = if arguments.no_wallet { None } else { self.wallet(chain_id, number) };
        Ok(Provider { chain_id, number, wallet: arguments.wallet.map(|wallet| wallet.get()).or(remembered) })
    }

    pub(super) fn wallet_of(&self, provider: Provider) -> Option<Address> {
        self.wallet(provider.chain_id, provider.number)
    }

    pub(super) fn remember(mut self, Provider { chain_id, number, wallet }: Provider) {
        let is_new = self.0.entry(chain_id).or_default().insert(number, wallet) != Some(wallet);
        if is_new && let Err(error) = json_file::replace(FILE, &self) {
            errln!("warning: {FILE} cannot be written ({error}), so give the same flags next time");
        }
    }

    fn wallet(&self, chain_id: u64, number: u64) -> Option<Address> {
        *self.0.get(&chain_id)?.get(&number)?
    }
}
