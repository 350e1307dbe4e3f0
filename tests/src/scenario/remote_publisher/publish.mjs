// Sends L1 transactions with the official node's own classes and a keystore without keys: publish.mjs SETTINGS_JSON.
// L1 must be paused, because this script mines each block. The last line of its output describes what was mined and refused.
import { Blob } from '@aztec/blob-lib';
import { getPublicClient } from '@aztec/ethereum/client';
import { TxUtilsState, createL1TxUtils } from '@aztec/ethereum/l1-tx-utils';
import { EthAddress } from '@aztec/foundation/eth-address';
import { retryUntil } from '@aztec/foundation/retry';
import { KeystoreManager, RemoteSigner, loadKeystoreFile } from '@aztec/node-keystore';
import { encodeFunctionData, multicall3Abi, parseAbi, parseEther } from 'viem';

const { l1, chainId, multicall, signerUrl, funder, stranger } = JSON.parse(process.argv[2]);
const client = getPublicClient({ l1RpcUrls: [l1], l1ChainId: chainId, viemPollingIntervalMS: 100 });
const kzg = Blob.getViemKzgInstance();
const keystore = new KeystoreManager(loadKeystoreFile(`${process.env.KEY_STORE_DIRECTORY}/keystore.json`));
await keystore.validateSigners();
await RemoteSigner.validateAccess(signerUrl, [funder]);

const [[publisher], [attester]] = [keystore.createPublisherSigners(0), keystore.createAttesterSigners(0)];
const funding = new RemoteSigner(EthAddress.fromString(funder), signerUrl);
const senderFor = signer => createL1TxUtils({ client, signer }, { kzg }, { checkIntervalMs: 100 });
const gasLimit = 200_000n;
const call = { to: multicall, data: encodeFunctionData({ abi: multicall3Abi, functionName: 'aggregate3', args: [[]] }) };

// Returns the request with which a node of version 5 or 6 tops up a publisher. Version 4.1.2 has no code for it.
function payment(recipient, ether) {
  const [abi, value] = [parseAbi(['function aggregate3Value((address, bool, uint256, bytes)[]) payable']), parseEther(ether)];
  return { to: multicall, value, data: encodeFunctionData({ abi, args: [[[String(recipient), false, value, '0x']]] }) };
}

// Mines five empty blocks. The official estimate outbids the priority fees of the last five blocks. Without empty ones, each
// transaction would offer more than the one before it, until the cap on fees refused one.
const clearFeeHistory = () => client.request({ method: 'anvil_mine', params: ['0x5'] });

// Sends a request, mines a block once the official monitor has reached the state `mineAt`, and describes the mined transaction.
async function mined(signer, request, { blobs = 0, mineAt = 'SENT', meanwhile, ...settings } = {}) {
  const sender = senderFor(signer);
  const blobInputs = blobs ? { kzg, blobs: Array.from({ length: blobs }, (_, index) => new Uint8Array(131072).fill(index + 1)) } : undefined;
  const { state } = await sender.sendTransaction(request, { gasLimit, ...settings }, blobInputs);
  // The monitor reports a timeout when it cancels. The states below show whether it has done its work.
  sender.monitorTransaction(state).catch(() => {});
  const reach = name => retryUntil(() => state.status === TxUtilsState[name], name, 120, 0.05);
  await Promise.all([reach(mineAt), meanwhile?.(state)]);
  await client.request({ method: 'evm_mine', params: [] });
  await reach('MINED');
  await clearFeeHistory();
  const { status, from, to, transactionHash: hash } = state.receipt;
  const { blobVersionedHashes = [] } = await client.getTransaction({ hash });
  return { status, from, to, blobs: blobVersionedHashes.length, replaced: [...state.txHashes, ...state.cancelTxHashes].indexOf(hash) };
}

const refused = (signer, request) => senderFor(signer).sendTransaction(request, { gasLimit }).then(() => 'sent', error => error.message);
const timeOnL1 = async () => new Date(Number((await client.getBlock()).timestamp) * 1000);

// Lets a transaction time out once the monitor has raised its fees, and measures how long the monitor takes to cancel it.
let waitedMs;
async function timeOutAfterFirstRaise(state) {
  const [started, first] = [Date.now(), state.gasPrice];
  await retryUntil(() => state.gasPrice !== first, 'a raise', 120, 0.05);
  // The cancellation itself is not sped up, so that it is the transaction that is mined.
  Object.assign(state.txConfigOverrides, { txTimeoutAt: await timeOnL1(), maxSpeedUpAttempts: 0 });
  await retryUntil(() => state.cancelTxHashes.length > 0, 'a cancellation', 120, 0.05);
  waitedMs = Date.now() - started;
}
// With this gas limit, the budget without a duty holds the first transaction, but not its speed-up.
const tooDearToSpeedUp = { blobs: 1, gasLimit: 16_777_216n, stallTimeMs: 0 };

// The last blocks may hold the warm-up transaction of the development L1, whose priority fee is 100 gwei.
await clearFeeHistory();
// The publisher starts without funds, so its transactions also show that the payment has arrived.
console.log(JSON.stringify({
  'a payment to the publisher': await mined(funding, payment(publisher.address, '1.5')),
  'a call without blobs': await mined(publisher, call),
  'a call with six blobs': await mined(publisher, call, { blobs: 6 }),
  'a raised fee': await mined(publisher, call, { blobs: 1, mineAt: 'SPEED_UP', stallTimeMs: 0, maxSpeedUpAttempts: 1 }),
  'a cancellation': await mined(publisher, call, { blobs: 1, mineAt: 'CANCELLED', txTimeoutAt: await timeOnL1() }),
  'a cancellation after a refused speed-up': await mined(publisher, call, { ...tooDearToSpeedUp, mineAt: 'CANCELLED', meanwhile: timeOutAfterFirstRaise }),
  'the wait for that refusal': waitedMs,
  'a transfer': await refused(publisher, { to: stranger, value: 1n }),
  'another target': await refused(publisher, { ...call, to: stranger }),
  'an attester as sender': await refused(attester, call),
  'a payment to a stranger': await refused(funding, payment(stranger, '0.1')),
  'a payment above the daily cap': await refused(funding, payment(publisher.address, '2.5')),
}));
process.exit(0);
