// Calls the signer classes of an official node of 4.x, 5 or 6, as driver.rs requests on standard input. It judges nothing.
//
// The classes connect to two ports of this process, whose bytes travel over standard input and output. The first argument, if there
// is one, is the folder of the packages. The release's modules have the type `any`, because they differ between releases.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { builtinModules } from 'node:module';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';

/**
 * @typedef {{ connection: { number: number }, bytes: string | null }} Chunk
 * @typedef {{ dutyType: string, primaryType: string | null, slot: number, variant: number }} SignRequest
 * @typedef {{ database: string, login: string, secret: string, attester: string, publisher: string, chainId: number, rollup: string,
 *   governanceProposer: string, slashingProposer: string, slotDuration: number, signsRollupTypes: boolean }} NodeSetup
 */

const FOLDER_IN_IMAGE = '/usr/src/yarn-project';
const SCOPES = ['@aztec-labs', '@aztec'];
const COMMONJS_VARIABLES = ['__dirname', '__filename', 'exports', 'module', 'require'];
/** The names of built-in modules that are global variables in every program. */
const STANDARD_GLOBALS = ['console', 'crypto', 'process'];
const BLOB_BYTES = 131_072;
/** A call of Multicall3's `aggregate3` with an empty list. */
const EMPTY_MULTICALL = `0x82ad56cb${'20'.padStart(64, '0')}${'0'.repeat(64)}`;

/** @type {import('node:net').Socket[]} */
const sockets = [];
/** The exceptions with which a call of the release has ended after the replica had answered it. @type {Set<unknown>} */
const exceptionsAfterAnswer = new Set();
let deliveredChunks = 0;
/** @type {string} */
let packages;
/** @type {NodeSetup} */
let setup;
/** @type {any} The release's KeystoreManager. */
let keystore;
/** @type {any} The release's HAKeyStore, which claims a duty before it signs. */
let protectedKeys;

/**
 * Removes the global variables that `node --eval` defines, and that the node's own program lacks. With a `__dirname`, bb.js searches
 * for its native module for ever. The flag `--input-type=module` would leave `module`, and would keep worker threads from starting.
 */
function removeVariablesOfEval() {
  for (const name of [...COMMONJS_VARIABLES, ...builtinModules]) {
    if (!STANDARD_GLOBALS.includes(name)) Reflect.deleteProperty(globalThis, name);
  }
}

/** Writes a message on a line of its own, whatever the release has printed before. @param {object} message */
function send(message) {
  process.stdout.write(`\n${JSON.stringify(message)}\n`);
}

/** Returns an exception's message without this script's URL, which holds its whole text. @param {any} error */
function messageOf(error) {
  return String(error?.message || error?.code || error).replace(/data:text\S+/g, 'the script');
}

/** @param {() => Promise<unknown>} action */
async function reply(action) {
  try {
    send({ reply: { value: await action() } });
  } catch (error) {
    send({ reply: { exception: { followsAnswer: exceptionsAfterAnswer.has(error), message: messageOf(error) } } });
  }
}

/**
 * Makes one call of the release that talks to the replica. The replica cannot have caused an exception outside such a call.
 * @param {() => any} call
 */
async function talk(call) {
  const deliveredBefore = deliveredChunks;
  try {
    return await call();
  } catch (error) {
    if (deliveredChunks > deliveredBefore) exceptionsAfterAnswer.add(error);
    throw error;
  }
}

/** Opens a local port that leads to a port of the replica, and returns its address. @param {'database' | 'signer'} port */
async function listen(port) {
  const server = createServer({ noDelay: true }, socket => {
    const connection = { port, number: sockets.push(socket) - 1 };
    socket.on('data', bytes => send({ chunk: { connection, bytes: bytes.toString('hex') } }));
    socket.on('close', () => send({ chunk: { connection, bytes: null } }));
    socket.on('error', () => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
}

/** @param {Chunk} chunk */
function deliver({ connection, bytes }) {
  const socket = sockets[connection.number];
  deliveredChunks += 1;
  if (bytes === null) socket.end();
  else socket.write(Buffer.from(bytes.slice('0x'.length), 'hex'));
}

function findPackages() {
  const folders = process.argv[1] ? [process.argv[1], process.argv[1] + FOLDER_IN_IMAGE] : [FOLDER_IN_IMAGE, process.cwd()];
  for (const folder of folders.flatMap(folder => [`${folder}/node_modules`, folder])) {
    const found = SCOPES.map(scope => `${folder}/${scope}`).filter(scope => existsSync(`${scope}/validator-ha-signer`));
    if (found.length > 1) throw new Error(`${folder} has two releases, in ${SCOPES.join(' and ')}`);
    if (found.length === 1) return found[0];
  }
  throw new Error(`the package validator-ha-signer is not installed in ${folders[0]}`);
}

/** Imports the first of these files that the release has. @param {...string} files @returns {Promise<any>} */
function load(...files) {
  const found = files.find(file => existsSync(`${packages}/${file}`));
  if (!found) throw new Error(`the release has no ${files.join(' or ')}`);
  return import(pathToFileURL(`${packages}/${found}`).href);
}

async function readFacts() {
  packages = findPackages();
  const schemaFile = 'validator-ha-signer/dest/db/schema.js';
  return {
    schemaVersion: (await load(schemaFile)).SCHEMA_VERSION,
    schemaSource: readFileSync(`${packages}/${schemaFile}`, 'utf8'),
    dutyTypes: Object.values((await load('validator-ha-signer/dest/types.js')).DutyType),
  };
}

async function loadRollupAddress() {
  return (await load('foundation/dest/eth-address/index.js')).EthAddress.fromString(setup.rollup);
}

/** @param {NodeSetup} given */
async function loadKeystore(given) {
  setup = given;
  const { KeystoreManager, loadKeystores, mergeKeystores } = await load('node-keystore/dest/index.js');
  const remoteSigner = `http://${await listen('signer')}/${setup.secret}`;
  const validators = [{ attester: setup.attester, publisher: setup.publisher, feeRecipient: `0x${'0'.repeat(64)}` }];
  const folder = mkdtempSync('/tmp/ollin-rehearsal-');
  try {
    writeFileSync(`${folder}/keystore.json`, JSON.stringify({ schemaVersion: 1, remoteSigner, validators }));
    keystore = new KeystoreManager(mergeKeystores(loadKeystores(folder)));
  } finally {
    rmSync(folder, { recursive: true });
  }
  await talk(() => keystore.validateSigners());
}

async function start() {
  process.env.VALIDATOR_HA_SIGNING_ENABLED = 'true';
  // A node that waits for another asks again after 100 ms, and would by default go on for 3 s.
  process.env.VALIDATOR_HA_SIGNING_TIMEOUT_MS = '250';
  process.env.VALIDATOR_HA_NODE_ID = setup.login;
  process.env.VALIDATOR_HA_DATABASE_URL = `postgresql://${setup.login}:${setup.secret}@${await listen('database')}/${setup.database}`;
  // The first cleanup runs in the background, and only a stop waits for it. Its statements thus count for this step.
  await startSigner();
  await stop();
  await startSigner();
}

async function startSigner() {
  const { getConfigEnvVars } = await load('validator-ha-signer/dest/config.js', 'stdlib/dest/ha-signing/config.js');
  const { createHASigner } = await load('validator-ha-signer/dest/factory.js');
  const { HAKeyStore } = await load('validator-client/dest/key_store/ha_key_store.js');
  const { NodeKeystoreAdapter } = await load('validator-client/dest/key_store/node_keystore_adapter.js');
  const keys = NodeKeystoreAdapter.fromKeyStoreManager(keystore);
  const rollupAddress = await loadRollupAddress();
  const config = {
    ...getConfigEnvVars(),
    rollupAddress,
    l1Contracts: { rollupAddress },
    aztecSlotDuration: setup.slotDuration,
    cleanupOldDutiesAfterHours: 24,
  };
  const { signer } = await talk(() => createHASigner(config));
  protectedKeys = new HAKeyStore(keys, signer);
  await talk(() => protectedKeys.start());
}

async function stop() {
  await talk(() => protectedKeys.stop());
}

/** @param {SignRequest} request */
function signingContext({ dutyType, slot }) {
  if (dutyType === 'AUTH_REQUEST') return { dutyType };
  const context = { dutyType, slot, blockNumber: 7, checkpointNumber: 3 };
  return dutyType === 'BLOCK_PROPOSAL' ? { ...context, blockIndexWithinCheckpoint: 0 } : context;
}

/** Signs invented contents in the form that the release gives them. Equal requests give equal messages. @param {SignRequest} request */
async function sign(request) {
  const { dutyType, primaryType, slot } = request;
  const { chainId, rollup } = setup;
  const attester = protectedKeys.getAddress(0);
  const context = signingContext(request);
  const contents = createHash('sha256').update(JSON.stringify(request)).digest();
  /** @param {object} typedData */
  const signTyped = async typedData => String(await talk(() => protectedKeys.signTypedDataWithAddress(attester, typedData, context)));
  const { getCoordinationSignatureTypedData } = await load('stdlib/dest/p2p/signature_utils.js');
  if (dutyType === 'GOVERNANCE_VOTE') {
    const { signSignalWithSig } = await load('ethereum/dest/contracts/empire_base.js');
    await signSignalWithSig(signTyped, rollup, slot, rollup, setup.governanceProposer, chainId);
  } else if (dutyType === 'SLASHING_VOTE') {
    const module = await load('ethereum/dest/contracts/slashing_proposer.js', 'ethereum/dest/contracts/tally_slashing_proposer.js');
    const Proposer = module.SlashingProposerContract ?? module.TallySlashingProposerContract;
    await signTyped(new Proposer({ chain: { id: chainId } }, setup.slashingProposer).buildVoteTypedData('0x01', slot));
  } else if (primaryType && (getCoordinationSignatureTypedData || setup.signsRollupTypes)) {
    const signatureContext = { chainId, rollupAddress: await loadRollupAddress() };
    await signTyped(getCoordinationSignatureTypedData({ primaryType, signatureContext, getPayloadToSign: () => contents }));
  } else {
    const { Buffer32 } = await load('foundation/dest/buffer/index.js');
    const message = new Buffer32(contents);
    await talk(() => protectedKeys.signMessageWithAddress(attester, message, context));
  }
}

/**
 * Tries to sign a duty that is taken. Returns true after one of the two exceptions that a node's callers take for a lost claim.
 * @param {SignRequest} request
 */
async function signOrYield(request) {
  const { DutyAlreadySignedError, SlashingProtectionError } = await load('validator-ha-signer/dest/errors.js');
  if (!DutyAlreadySignedError || !SlashingProtectionError) {
    throw new Error('the release lacks DutyAlreadySignedError or SlashingProtectionError');
  }
  try {
    await sign(request);
    return false;
  } catch (error) {
    if (error instanceof DutyAlreadySignedError || error instanceof SlashingProtectionError) return true;
    throw error;
  }
}

/** @param {{ to: string }} request */
async function signTransaction({ to }) {
  const [publisher] = keystore.createPublisherSigners(0);
  const transaction = {
    to,
    data: EMPTY_MULTICALL,
    chainId: setup.chainId,
    nonce: 0,
    gas: 750_000n,
    maxFeePerGas: 1_000_000_000n,
    maxPriorityFeePerGas: 100_000_000n,
    maxFeePerBlobGas: 1_000_000n,
    blobVersionedHashes: [`0x${'01'.repeat(32)}`],
    blobs: [new Uint8Array(BLOB_BYTES)],
  };
  await talk(() => publisher.signTransaction(transaction));
}

/** @type {Record<string, (argument: any) => Promise<unknown>>} */
const ACTIONS = { loadKeystore, start, sign, signOrYield, signTransaction, stop };

removeVariablesOfEval();
process.env.LOG_LEVEL = 'silent';
process.stdout.on('error', () => process.exit(1));
process.on('uncaughtException', error => send({ crash: messageOf(error) }));
createInterface(process.stdin).on('line', line => {
  const { action, argument } = JSON.parse(line);
  if (action === 'chunk') deliver(argument);
  else reply(() => ACTIONS[action](argument));
});
await reply(readFacts);
