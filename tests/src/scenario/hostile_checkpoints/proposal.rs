//! Builds and sends an invalid checkpoint proposal that the rollup contract still accepts. The proposal has too few attestations,
//! and contains one 32-byte value that no honest proposer would choose.

use std::time::Duration;

use alloy::primitives::{Address, B256, Bytes, U256, keccak256};
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use alloy::sol_types::SolCall;
use anyhow::{Result, ensure};
use ollin_dev_l1::DevL1;
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry, attestations_and_signers_message};
use ollin_protocol::blob::{BlobCommitment, blobs_hash, encode_blob_input};
use ollin_protocol::field::Fr;
use ollin_protocol::header::{CheckpointHeader, GasFees};
use ollin_protocol::propose::{ProposeArgs, ProposeCall, RawProposeCall};
use ollin_protocol::signature::{RawSignature, Signature, eip191};
use ollin_protocol::units::{SigningRoot, Slot};
use serde_json::{Value, json};

use crate::chain::HOSTILE_PUBLISHER;
use crate::clock::SlotClock;
use crate::rpc::{Rpc, quantity};
use crate::wait::until;
use crate::world::World;

alloy::sol! {
    function archive() external returns (bytes32);
    function getPendingCheckpointNumber() external returns (uint64);
    function getManaMinFeeAt(uint256 timestamp, bool inFeeAsset) external returns (uint128);
    function getCommitteeAt(uint256 timestamp) external returns (address[]);
    function getRoot(uint256 checkpoint) external returns (bytes32);
}

/// The storage slot of the rollup contract's `checkBlob` flag. The test clears the flag, so that a proposal needs no blob.
const CHECK_BLOB_SLOT: &str = "0x4";

/// The 32-byte field of a checkpoint proposal that the test overwrites with an invalid value. Only these fields can be used,
/// because the rollup contract validates all others.
#[derive(Clone, Copy, Debug)]
pub(in crate::scenario) enum CorruptedField {
    Archive(B256),
    ParentArchive,
    BlockHeadersHash(B256),
    OutHash(B256),
    FeeRecipient(B256),
}

/// The path by which the `propose` call reaches the rollup contract.
#[derive(Clone, Copy, Debug)]
pub(in crate::scenario) enum ProposalRoute {
    Direct,
    /// A helper contract assembles the calldata and calls the rollup, so the call is visible only in a trace of the transaction.
    Assembled,
}

#[derive(Clone, Copy, Debug)]
pub(in crate::scenario) struct HostileProposal {
    pub(in crate::scenario) word: CorruptedField,
    pub(in crate::scenario) route: ProposalRoute,
    /// The private key of a second committee member that also attests the proposal, if any.
    pub(in crate::scenario) further_key: Option<B256>,
}

impl HostileProposal {
    /// Sends the proposal to L1 in `slot`, which must have begun and have `key` as its proposer. Returns the checkpoint number
    /// that the rollup assigned.
    pub(in crate::scenario) async fn send(self, world: &World, slot: u64, key: B256) -> Result<u64> {
        self.send_with_blob(world.l1(), slot, key, BlobCommitment::ZERO_BLOB).await
    }

    /// Sends the proposal like `send`, and states that `blob` is its blob. An official node reads a checkpoint's attestations
    /// only if it can download and decode the blob.
    pub(in crate::scenario) async fn send_with_blob(
        self,
        chain: &DevL1,
        slot: u64,
        key: B256,
        blob: BlobCommitment,
    ) -> Result<u64> {
        let (l1, rollup) = (Rpc::new(chain.info().rpc_url.as_str())?.with_long_timeout(), chain.info().rollup);
        l1.call::<Value>("anvil_setBalance", json!([HOSTILE_PUBLISHER, U256::from(u128::MAX)])).await?;
        l1.call::<Value>("anvil_impersonateAccount", json!([HOSTILE_PUBLISHER])).await?;
        let number = read(&l1, rollup, getPendingCheckpointNumberCall {}).await? + 1;
        let calldata = self.calldata(chain, slot, key, blob).await?;
        let (to, calldata): (Address, Bytes) = match self.route {
            ProposalRoute::Direct => (rollup, calldata.into()),
            ProposalRoute::Assembled => (chain.install_inverter().await?, calldata.into_iter().map(|byte| !byte).collect()),
        };
        let request = json!([{"from": HOSTILE_PUBLISHER, "to": to, "data": calldata, "gas": quantity(3_000_000)}]);
        let hash: B256 = l1.call("eth_sendTransaction", request).await?;
        let look = || async { l1.call::<Option<Value>>("eth_getTransactionReceipt", json!([hash])).await.ok()? };
        let receipt = until("the proposal's receipt", Duration::from_secs(20), look).await?;
        ensure!(read(&l1, rollup, getPendingCheckpointNumberCall {}).await? == number, "the rollup did not take it: {receipt}");
        Ok(number)
    }

    /// Returns the calldata of the `propose` call, and makes the rollup accept it without its blob.
    pub(in crate::scenario) async fn calldata(
        self,
        chain: &DevL1,
        slot: u64,
        key: B256,
        blob: BlobCommitment,
    ) -> Result<Vec<u8>> {
        let (l1, rollup) = (Rpc::new(chain.info().rpc_url.as_str())?.with_long_timeout(), chain.info().rollup);
        l1.call::<Value>("anvil_setStorageAt", json!([rollup, CHECK_BLOB_SLOT, B256::ZERO])).await?;
        let number = read(&l1, rollup, getPendingCheckpointNumberCall {}).await? + 1;
        let unsigned = unsigned(chain, &l1, (slot, number), blob).await?;
        let committee = read(&l1, rollup, getCommitteeAtCall { timestamp: U256::from(unsigned.args.header.timestamp) }).await?;
        Ok(self.encode(&self.sign(unsigned, &committee, key)?))
    }

    fn sign(self, mut call: ProposeCall, committee: &[Address], key: B256) -> Result<ProposeCall> {
        let (proposer, root) =
            (PrivateKeySigner::from_bytes(&key)?, RawProposeCall::decode(&self.encode(&call))?.attestation_root());
        let further = self.further_key.as_ref().map(PrivateKeySigner::from_bytes).transpose()?;
        let mut entries = Vec::new();
        for member in committee {
            entries.push(match further.iter().chain([&proposer]).find(|signer| signer.address() == *member) {
                Some(signer) => {
                    call.signers.push(*member);
                    CommitteeEntry::Signed(signature(signer, &root)?)
                }
                None => CommitteeEntry::Unsigned(*member),
            });
        }
        call.attestations = CommitteeAttestations::pack(&entries);
        let bundle_root = eip191(keccak256(attestations_and_signers_message(&call.attestations, &call.signers)));
        call.signature = RawSignature::from_packed65(&signature(&proposer, &bundle_root)?.to_packed65());
        Ok(call)
    }

    /// ABI-encodes the `propose` call, and overwrites the field that `self.word` selects with its invalid value. Field positions
    /// are counted in 32-byte words from the end of the function selector.
    fn encode(self, call: &ProposeCall) -> Vec<u8> {
        let (place, word) = match self.word {
            CorruptedField::Archive(word) => (0, word),
            CorruptedField::ParentArchive => (0, call.args.header.last_archive_root.to_word()),
            CorruptedField::BlockHeadersHash(word) => (3, word),
            CorruptedField::OutHash(word) => (6, word),
            CorruptedField::FeeRecipient(word) => (10, word),
        };
        let mut calldata = call.encode();
        calldata[4 + 32 * place..][..32].copy_from_slice(word.as_slice());
        calldata
    }
}

/// Returns an unsigned `propose` call with the values that the rollup contract requires for `slot`.
async fn unsigned(chain: &DevL1, l1: &Rpc, (slot, number): (u64, u64), blob: BlobCommitment) -> Result<ProposeCall> {
    let (rollup, timestamp) = (chain.info().rollup, SlotClock::of(chain.info()).slot_start(slot));
    let fee_per_l2_gas = read(l1, rollup, getManaMinFeeAtCall { timestamp: U256::from(timestamp), inFeeAsset: true }).await?;
    let header = CheckpointHeader {
        last_archive_root: read(l1, rollup, archiveCall {}).await?.try_into()?,
        blobs_hash: blobs_hash(&[blob.versioned_hash()]),
        in_hash: read(l1, chain.info().inbox, getRootCall { checkpoint: U256::from(number) }).await?.try_into()?,
        slot: Slot::new(slot),
        timestamp,
        coinbase: HOSTILE_PUBLISHER,
        gas_fees: GasFees { fee_per_da_gas: 0, fee_per_l2_gas },
        ..CheckpointHeader::default()
    };
    Ok(ProposeCall {
        args: ProposeArgs { archive: Fr::from_u64(slot), fee_asset_price_modifier: 0, header },
        attestations: CommitteeAttestations::default(),
        signers: Vec::new(),
        signature: RawSignature::default(),
        blob_input: encode_blob_input(&[blob])?,
    })
}

pub(in crate::scenario) async fn read<C: SolCall>(l1: &Rpc, to: Address, call: C) -> Result<C::Return> {
    let returned: Bytes = l1.call("eth_call", json!([{"to": to, "data": Bytes::from(call.abi_encode())}, "latest"])).await?;
    Ok(C::abi_decode_returns(&returned)?)
}

pub(in crate::scenario) fn signature(signer: &PrivateKeySigner, root: &SigningRoot) -> Result<Signature> {
    let signature = signer.sign_hash_sync(root.get())?;
    Ok(Signature::new(signature.r().into(), signature.s().into(), if signature.v() { 28 } else { 27 })?)
}
