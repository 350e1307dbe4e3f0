//! Deploys the contracts on a development client that runs already, with standard methods only.
//!
//! Such a client offers no loaded state and no clock to set. The contracts are therefore deployed anew at each start, and the caller
//! waits for the first epochs, which have no committee.

use std::time::Duration;

use alloy::consensus::{SignableTransaction, TxEip1559};
use alloy::eips::eip2718::Encodable2718;
use alloy::primitives::utils::Unit;
use alloy::primitives::{Address, B256, Bytes, U64, U128, U256};
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use url::Url;

use crate::account::DevAccount;
use crate::anvil::CHAIN_ID;
use crate::clock::{TOLERANCE_S, poll_until, unix_now_s};
use crate::deployment::{Deployment, MULTICALL_DEPLOYER, Project, Sending, create_multicall, has_multicall};
use crate::dev_l1::{Options, PUBLISHERS, Prover};
use crate::error::DevL1Error;
use crate::parameters::DeployParameters;
use crate::profile::RollupProfile;
use crate::rpc::ClientRpc;

/// The chain ids of development clients. On any other chain, the public keys that this crate uses could meet real funds.
const DEVELOPMENT_CHAIN_IDS: [u64; 2] = [1337, CHAIN_ID];
/// The ether that each validator and publisher has at least after the start.
const ACCOUNT_ETH: u64 = 10;
/// The ether with which the deployer can pay for the contracts and for all other accounts.
const DEPLOYER_ETH: u64 = 100;
/// The longest wait for a new block with the present time.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(10);
const TRANSFER_GAS: u64 = 21_000;

/// A client that has passed all checks. Nothing has been sent to it yet.
#[derive(Debug)]
pub(crate) struct RunningClient {
    pub(crate) url: Url,
    pub(crate) rpc: ClientRpc,
    pub(crate) chain_id: u64,
}

impl RunningClient {
    /// Checks that `options` need no anvil, and that the client at `url` has a development chain, pays the deployer and mines.
    pub(crate) async fn check(url: &Url, options: &Options) -> Result<Self, DevL1Error> {
        require_standard_methods(options)?;
        let rpc = ClientRpc::new(url.clone());
        let chain_id = rpc.request::<_, U64>("eth_chainId", ()).await?.to();
        if !DEVELOPMENT_CHAIN_IDS.contains(&chain_id) {
            return Err(DevL1Error::OtherChain { chain_id });
        }
        let client = Self { url: url.clone(), rpc, chain_id };
        let deployer = DevAccount::at(DevAccount::DEPLOYER)?.address;
        if client.balance(deployer).await? < ether(DEPLOYER_ETH) {
            return Err(DevL1Error::PoorDeployer { deployer, needed_eth: DEPLOYER_ETH });
        }
        client.wait_for_block().await?;
        Ok(client)
    }

    /// Funds the accounts, and deploys Multicall3 and a new set of Aztec's contracts.
    pub(crate) async fn deploy(&self, project: &Project, options: &Options) -> Result<Deployment, DevL1Error> {
        tracing::info!("deploying the L1 contracts (about a minute)");
        for account in options.profile.validators()?.into_iter().chain(DevAccount::range(PUBLISHERS)?) {
            self.fund(account.address).await?;
        }
        if !has_multicall(&self.rpc).await? {
            self.fund(MULTICALL_DEPLOYER).await?;
            create_multicall(&self.rpc).await?;
        }
        let parameters = DeployParameters::of(options.profile, options.funded)?;
        // A real pool holds only a few transactions of one account.
        project.run_script("DeployAztecL1Contracts", &parameters, &self.url, Sending::OneByOne).await
    }

    async fn wait_for_block(&self) -> Result<(), DevL1Error> {
        let first = self.rpc.head().await?.number;
        let condition = "a new block with the present time: start the client with a block time of 1 s";
        poll_until(BLOCK_TIMEOUT, condition, || async {
            let head = self.rpc.head().await?;
            Ok((head.number > first && head.timestamp.abs_diff(unix_now_s()) <= TOLERANCE_S).then_some(()))
        })
        .await
    }

    async fn balance(&self, account: Address) -> Result<U256, DevL1Error> {
        self.rpc.request("eth_getBalance", (account, "latest")).await
    }

    /// Has the deployer pay what `account` lacks of `ACCOUNT_ETH`, and waits until the payment is mined.
    async fn fund(&self, account: Address) -> Result<(), DevL1Error> {
        let value = ether(ACCOUNT_ETH).saturating_sub(self.balance(account).await?);
        if value.is_zero() {
            return Ok(());
        }
        let deployer = DevAccount::at(DevAccount::DEPLOYER)?;
        let price_wei: u128 = self.rpc.request::<_, U128>("eth_gasPrice", ()).await?.to();
        let payment = TxEip1559 {
            chain_id: self.chain_id,
            nonce: self.rpc.request::<_, U64>("eth_getTransactionCount", (deployer.address, "pending")).await?.to(),
            gas_limit: TRANSFER_GAS,
            max_fee_per_gas: price_wei.saturating_mul(2),
            max_priority_fee_per_gas: price_wei,
            to: account.into(),
            value,
            ..TxEip1559::default()
        };
        let unusable_key = || DevL1Error::Constant { what: "deployer's key" };
        let signer = PrivateKeySigner::from_bytes(&deployer.private_key).map_err(|_| unusable_key())?;
        let signature = signer.sign_hash_sync(&payment.signature_hash()).map_err(|_| unusable_key())?;
        let raw = Bytes::from(payment.into_signed(signature).encoded_2718());
        let hash: B256 = self.rpc.request("eth_sendRawTransaction", (raw,)).await?;
        self.rpc.receipt(hash).await.map(drop)
    }
}

/// Refuses the options that work by anvil's own methods.
fn require_standard_methods(options: &Options) -> Result<(), DevL1Error> {
    let uses = [
        (options.prover == Prover::On, "--prover"),
        (options.seed.is_some(), "--seed"),
        (options.chain_id != CHAIN_ID, "--chain-id"),
        (options.profile == RollupProfile::Real, "--profile real"),
    ];
    uses.into_iter().find(|(is_used, _)| *is_used).map_or(Ok(()), |(_, option)| Err(DevL1Error::NeedsAnvil { option }))
}

fn ether(amount: u64) -> U256 {
    Unit::ETHER.wei() * U256::from(amount)
}

#[cfg(test)]
mod tests {
    use ollin_test_servers::json_rpc::serve_results;
    use serde_json::{Value, json};

    use super::*;

    async fn refusal(chain_id: u64, options: Options) -> String {
        let answer = move |request: &Value| match request["method"].as_str() {
            Some("eth_chainId") => json!(U64::from(chain_id)),
            Some("eth_getBalance") => json!("0x1"),
            other => panic!("the check has called {other:?}"),
        };
        RunningClient::check(&serve_results(answer).await, &options).await.unwrap_err().to_string()
    }

    fn demo() -> Options {
        Options::new(RollupProfile::Demo)
    }

    #[tokio::test]
    async fn only_a_development_chain_is_accepted() {
        for chain_id in [1, 1336, 17_000, 11_155_111] {
            assert!(refusal(chain_id, demo()).await.contains(&format!("has the chain id {chain_id}")));
        }
        for chain_id in [1337, 31_337] {
            assert!(refusal(chain_id, demo()).await.contains("send 100 ETH to 0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"));
        }
    }

    #[tokio::test]
    async fn an_option_that_needs_anvil_is_refused_by_its_name() {
        assert!(refusal(1337, Options { prover: Prover::On, ..demo() }).await.starts_with("--prover "));
        assert!(refusal(1337, Options { seed: Some(1), ..demo() }).await.starts_with("--seed "));
        assert!(refusal(1337, Options { chain_id: 5, ..demo() }).await.starts_with("--chain-id "));
        assert!(refusal(1337, Options::new(RollupProfile::Real)).await.starts_with("--profile real "));
    }
}
