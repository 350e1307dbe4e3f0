//! The `L1` handle, through which a replica makes its requests to L1.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use alloy::eips::BlockId;
use alloy::network::Ethereum;
use alloy::primitives::{B256, U64, U128};
use alloy::providers::{Provider, RootProvider};
use alloy::sol_types::SolCall;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::L1BlockNumber;
use parking_lot::Mutex;
use serde::Deserialize;

use crate::committee_cache::CommitteeCache;
use crate::compatibility::{Incompatible, check_compatibility};
use crate::config::L1ClientConfig;
use crate::contract::{Call3, CallResult, IMulticall3};
use crate::discovery::{RelatedContracts, RollupConstants, RollupContracts, discover, read_related_contracts};
use crate::endpoint::EndpointStatus;
use crate::error::L1Error;
use crate::follower::HeadFollower;
use crate::reader::{ContractReader, decode_returned, name_call_error};
use crate::revert::RevertReason;
use crate::rollup_basics::RollupBasics;

/// The newest block of L1 that an endpoint knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct L1Head {
    pub number: L1BlockNumber,
    pub hash: B256,
    /// The block's timestamp, in Unix seconds.
    pub timestamp: u64,
    /// The base fee of this block, in wei per gas.
    pub base_fee_wei: u128,
    /// The blob base fee, in wei per blob gas. Depending on the execution client, it is the fee of this block or of the next
    /// block.
    pub blob_base_fee_wei: u128,
}

/// The fields of a block from which an [`L1Head`] is made.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PricedHeader {
    number: U64,
    hash: B256,
    timestamp: U64,
    base_fee_per_gas: Option<U128>,
}

/// A handle to L1 and the rollup, which is cheap to clone. Dropping the last clone stops the background task that follows
/// L1's head.
#[derive(Clone, Debug)]
pub struct L1 {
    pub(crate) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) reader: ContractReader,
    pub(crate) http: reqwest::Client,
    pub(crate) config: Arc<L1ClientConfig>,
    pub(crate) contracts: RollupContracts,
    pub(crate) constants: RollupConstants,
    /// The newest head seen by [`L1::head`]. It is behind a lock because every clone of the handle may update it. The lock is
    /// held only to copy the value.
    pub(crate) last_head: Mutex<Option<L1Head>>,
    /// The cache of committees. The lock is held only for a lookup or an insertion.
    pub(crate) committees: Mutex<CommitteeCache>,
    /// The genesis time that each beacon node has reported, by its URL. The lock is held only for a lookup or an insertion.
    pub(crate) beacon_genesis: Mutex<BTreeMap<url::Url, u64>>,
    /// True once L1 has been observed to have activated the Osaka fork.
    pub(crate) osaka: Arc<AtomicBool>,
    pub(crate) follower: Arc<HeadFollower>,
}

impl L1 {
    /// Connects to L1, finds the rollup through the registry and reads the rollup's constants. Use [`Self::check_compatibility`]
    /// to validate the constants.
    ///
    /// # Errors
    /// [`L1Error::Setup`], [`L1Error::OtherChain`], [`L1Error::NoContract`], [`L1Error::NotARegistry`] or
    /// [`L1Error::NoSuchRollup`] if the configuration is wrong. [`L1Error::StillSyncing`] while the endpoint is far behind.
    /// Any other error from reading L1.
    pub async fn connect(config: L1ClientConfig) -> Result<Self, L1Error> {
        Self::from_basics(RollupBasics::connect(config, None).await?).await
    }

    /// Extends a minimal `RollupBasics` handle into a full `L1` handle. It reads the remaining addresses and constants of a 4.1.2
    /// rollup, and keeps using the endpoints of `basics`.
    ///
    /// # Errors
    /// [`L1Error`] if a read fails. A rollup of another release may lack the functions that are called.
    pub async fn from_basics(basics: RollupBasics) -> Result<Self, L1Error> {
        let (contracts, constants) = discover(&basics).await?;
        let RollupBasics { reader, http, config, follower, .. } = basics;
        let inner = Inner {
            reader,
            http,
            config,
            contracts,
            constants,
            last_head: Mutex::default(),
            committees: Mutex::default(),
            beacon_genesis: Mutex::default(),
            osaka: Arc::default(),
            follower,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub fn contracts(&self) -> &RollupContracts {
        &self.inner.contracts
    }

    pub fn follower(&self) -> &HeadFollower {
        &self.inner.follower
    }

    pub fn constants(&self) -> &RollupConstants {
        &self.inner.constants
    }

    /// Reads the addresses of the contracts around the rollup, such as governance and the fee asset. The result is not cached.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read or a contract is not there.
    pub async fn related_contracts(&self) -> Result<RelatedContracts, L1Error> {
        read_related_contracts(&self.inner.reader, &self.inner.contracts).await
    }

    /// Checks that this release supports the rollup, and that L1 is the chain that the operator expects.
    ///
    /// # Errors
    /// [`Incompatible`] with every property that differs.
    pub fn check_compatibility(&self, genesis: &Genesis) -> Result<(), Incompatible> {
        check_compatibility(&self.inner.constants, genesis, self.inner.config.expected_chain_id)
    }

    pub fn schedule(&self) -> Schedule {
        let constants = &self.inner.constants;
        Schedule {
            genesis_time: constants.genesis_time,
            slot_duration: constants.slot_duration,
            epoch_duration: constants.epoch_duration,
            ethereum_slot_duration: self.inner.config.ethereum_slot_duration,
        }
    }

    /// Returns the status of each endpoint, in the configured order.
    pub fn endpoints(&self) -> Vec<EndpointStatus> {
        self.inner.reader.pool.status()
    }

    /// Fetches the newest L1 block.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn head(&self) -> Result<L1Head, L1Error> {
        let block = self.inner.reader.block_fields::<PricedHeader>(BlockId::latest()).await?;
        let block = block.ok_or(L1Error::Malformed { call: "eth_getBlockByNumber", reason: "no latest block".to_owned() })?;
        let known = *self.inner.last_head.lock();
        if let Some(known) = known.filter(|known| known.hash == block.hash) {
            return Ok(known);
        }
        let blob_base_fee_wei = name_call_error("eth_blobBaseFee", self.provider().get_blob_base_fee().await)?;
        let head = L1Head {
            number: L1BlockNumber::new(block.number.to()),
            hash: block.hash,
            timestamp: block.timestamp.to(),
            base_fee_wei: block.base_fee_per_gas.unwrap_or_default().to(),
            blob_base_fee_wei,
        };
        *self.inner.last_head.lock() = Some(head);
        Ok(head)
    }

    pub(crate) fn provider(&self) -> &RootProvider<Ethereum> {
        self.inner.reader.provider()
    }

    /// Calls a function of the rollup at the latest block.
    pub(crate) async fn call_rollup<C: SolCall>(&self, name: &'static str, call: C) -> Result<C::Return, L1Error> {
        self.inner.reader.call(name, self.inner.contracts.rollup, call).await
    }

    /// Calls a function of the rollup at the L1 block with hash `block`, as if `invalidation` had been applied first. Both calls
    /// run in one `eth_call` through Multicall3, so nothing changes on L1. An invalidation that is already on L1 has no further
    /// effect.
    pub(crate) async fn call_rollup_after<C: SolCall>(
        &self,
        invalidation: Option<&Invalidation>,
        name: &'static str,
        call: C,
        block: B256,
    ) -> Result<C::Return, L1Error> {
        let (RollupContracts { rollup, multicall, .. }, block) = (self.inner.contracts, BlockId::hash(block));
        let Some(invalidation) = invalidation else {
            return self.inner.reader.call_at(name, rollup, call, block).await;
        };
        let calls = [invalidation.encode(), call.abi_encode()].map(|calldata| Call3 {
            target: rollup,
            allowFailure: true,
            callData: calldata.into(),
        });
        let results =
            self.inner.reader.call_at(name, multicall, IMulticall3::aggregate3Call { calls: calls.into() }, block).await?;
        match results.into_iter().nth(1) {
            Some(CallResult { success: true, returnData }) => decode_returned::<C>(name, &returnData),
            Some(CallResult { success: false, returnData }) => {
                Err(L1Error::Reverted { call: name, revert: RevertReason::decode(&returnData) })
            }
            None => Err(L1Error::Malformed { call: name, reason: "fewer results than calls".to_owned() }),
        }
    }
}
