//! A development L1 for demonstrations and tests: anvil with the real Aztec 4.1.2 contracts. Never use it for funds, because all
//! its keys are public.
//!
//! A call of [`start`] goes through these steps:
//!
//! 1. `Packages` runs the `l1-packages` setup script, which installs anvil, forge and the contracts. The contracts are not in
//!    this repository.
//! 2. `state_cache` loads the deployed state of the chosen [`RollupProfile`]. If none is cached, `deployment` creates it with the
//!    official deploy script.
//! 3. `Anvil` starts an anvil child process, and the state is loaded into that process. If the options have a seed, `seed`
//!    makes the rollup's slot numbers and proposers follow from it.
//! 4. `clock` makes anvil mine a block every second, with timestamps that match the wall clock. In the profile `real`,
//!    `ethereum_pace` mines one every 12 s instead.
//! 5. Once the current epoch has a committee, `BlobServer` starts to serve blobs over HTTP for the official blob client.
//! 6. The caller gets a [`DevL1`], through which a test can pause mining, cause a reorg, slash an attester or deploy a
//!    further rollup.
//!
//! If the options name a client that runs already, `RunningClient` deploys the contracts on it in place of steps 2 to 4. `Relay` then
//! serves the L1 RPC, and keeps the blobs that pass for `BlobServer`.
//!
//! Invariants on anvil:
//! - The contracts are deployed once for each set of parameters and package versions, and cached outside the repository. A cached
//!   state loads into a fresh anvil in well under a second.
//! - A deployment is dated at least an hour in the past, so the first epochs, which have no committee, are over before the chain
//!   is used.
//! - anvil never outlives this process, however the process ends.
//!
//! Source of the deployment's steps and values: npm @aztec/ethereum 4.1.2, `src/deploy_aztec_l1_contracts.ts`, `src/config.ts`.

mod account;
mod anvil;
mod blob_file;
mod blob_folder;
mod blob_server;
mod clock;
mod contracts;
mod control;
mod deployment;
mod dev_l1;
mod error;
mod ethereum_pace;
mod listener;
mod next_rollup;
mod packages;
mod parameters;
mod profile;
mod prover;
mod relay;
mod rpc;
mod running_client;
mod seed;
mod staking;
mod state_cache;
mod transaction;
mod validator_key;
mod warm_up;

pub use account::DevAccount;
pub use contracts::SentInboxMessage;
pub use dev_l1::{DevL1, DevL1Info, Options, Prover, anvil_program, prepare, start};
pub use error::DevL1Error;
pub use next_rollup::{Circuits, NextRollup};
pub use profile::{FundedAccounts, RollupProfile};
pub use transaction::test_transaction;
