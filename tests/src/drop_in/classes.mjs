// The classes by which an official node signs, wired as its validator client wires them: classes.mjs PORT. Takes orders by JSON-RPC.
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';

import { Buffer32 } from '@aztec/foundation/buffer';
import { EthAddress } from '@aztec/foundation/eth-address';
import { KeystoreManager, loadKeystoreFile } from '@aztec/node-keystore';
import { getConfigEnvVars } from '@aztec/validator-ha-signer/config';
import * as schema from '@aztec/validator-ha-signer/db';
import { createHASigner } from '@aztec/validator-ha-signer/factory';
import { runMigrations } from '@aztec/validator-ha-signer/migrations';
import pg from 'pg';
import { encodeFunctionData, multicall3Abi, recoverTransactionAddress, serializeTransaction } from 'viem';

// The package's index would load the whole node.
import { HAKeyStore } from './node_modules/@aztec/validator-client/dest/key_store/ha_key_store.js';
import { NodeKeystoreAdapter } from './node_modules/@aztec/validator-client/dest/key_store/node_keystore_adapter.js';

// The node that orders go to, and its signing that `begin` left unfinished.
let node, unfinished;
// The nodes that stand for later releases. They run side by side, and orders name them by their index.
const laterNodes = [];

// Returns a connection pool through which the code of 4.1.2 acts like a later release with this schema version and insert.
function laterPool({ databaseUrl }, { version, insert }) {
  // Later releases survive the loss of an idle connection.
  const pool = new pg.Pool({ connectionString: databaseUrl }).on('error', () => {});
  async function query(text, parameters) {
    if (text === schema.INSERT_OR_GET_DUTY) {
      const checkpointNumber = parameters[5].endsWith('_VOTE') ? '0' : parameters[2];
      const retentionMs = insert.includes('$11') ? [86_400_000] : [];
      return pool.query(insert, [...parameters.toSpliced(4, 0, checkpointNumber), ...retentionMs]);
    }
    const result = await pool.query(text, parameters);
    if (text === schema.UPDATE_DUTY_SIGNED && result.rowCount === 0) throw new Error('the update matched no row');
    // The official check of the version then passes exactly if the database has the later release's version.
    if (text.includes('FROM schema_version')) result.rows[0].version += schema.SCHEMA_VERSION - version;
    return result;
  }
  return { query, end: () => pool.end() };
}

async function startNode({ environment, keystore, signatures_file: signaturesFile }, rollup, laterRelease) {
  for (const name of Object.keys(process.env)) if (name.startsWith('VALIDATOR_HA_')) delete process.env[name];
  Object.assign(process.env, environment);
  const config = { ...getConfigEnvVars(), l1Contracts: { rollupAddress: EthAddress.fromString(rollup) } };
  const { signer, db } = config.haSigningEnabled ? await createHASigner(config, { pool: laterRelease && laterPool(config, laterRelease) }) : {};
  const file = `${process.env.KEY_STORE_DIRECTORY}/keystore.json`;
  writeFileSync(file, JSON.stringify(keystore));
  const manager = new KeystoreManager(loadKeystoreFile(file));
  await manager.validateSigners();
  const keys = NodeKeystoreAdapter.fromKeyStoreManager(manager);
  const store = signer ? new HAKeyStore(keys, signer) : keys;
  await store.start();
  // Appends a line in the format of signature_record.rs.
  function record(attester, { slot, dutyType, blockIndexWithinCheckpoint }, signature) {
    if (!signaturesFile || !signer) return;
    const name = `${new URL(config.databaseUrl).username}/${config.nodeId}`;
    const duty = { rollup, attester, slot, duty_type: dutyType, block_index: blockIndexWithinCheckpoint };
    appendFileSync(signaturesFile, `${JSON.stringify({ node: name, is_later_version: Boolean(laterRelease), ...duty, signature })}\n`);
  }
  return { config, signer, db, manager, keys, store, record };
}

// Resolves to {signature} or {error, message}. A node with several attesters signs for all, and the first one's signature is told.
// With `forOneAttester`, it signs only for the duty's attester, as a proposer does.
async function sign({ store, record }, { attester, hash, typed, context }, forOneAttester = false) {
  const [address, message] = [EthAddress.fromString(attester), Buffer32.fromString(hash)];
  try {
    if (store.getAddresses().length > 1 && !forOneAttester) return { signature: String((await store.signMessage(message, context))[0]) };
    const signing = typed ? store.signTypedDataWithAddress(address, typed, context) : store.signMessageWithAddress(address, message, context);
    const signature = String(await signing);
    record(attester, context, signature);
    return { signature };
  } catch (error) {
    return { error: error.name, message: error.message, signedByNode: error.signedByNode };
  }
}

// The next call of a method goes to `instead`, which gets the original and the arguments.
function interceptOnce(object, method, instead) {
  object[method] = (...parameters) => {
    delete object[method];
    return instead(object[method].bind(object), parameters);
  };
}

const faults = {
  signerFails: () => interceptOnce(node.keys, 'signMessageWithAddress', () => Promise.reject(new Error('the signer is down'))),
  answerLost: () => interceptOnce(node.db.pool, 'query', (query, parameters) => query(...parameters).then(() => Promise.reject(new Error('reset')))),
  wrongToken: () => interceptOnce(node.db, 'tryInsertOrGetExisting', async (insert, parameters) => {
    const { isNew, record } = await insert(...parameters);
    return { isNew, record: { ...record, lockToken: '0'.repeat(32) } };
  }),
};

const orders = {
  // A signing that the former node left unfinished stays so, as after a crash.
  async start(setup, rollup) {
    await orders.stop();
    node = await startNode(setup, rollup);
    await node.signer?.slashingProtection.cleanup();
  },

  async stop() {
    await node?.store.stop();
    node = undefined;
  },

  fault: name => faults[name](),
  sign: (duty, forOneAttester) => sign(node, duty, forOneAttester),

  // Answers when the node is about to call its signer, and holds it there; or when it finds that another node signs.
  async begin(duty) {
    const [reached, gate] = [Promise.withResolvers(), Promise.withResolvers()];
    interceptOnce(node.keys, 'signMessageWithAddress', (original, parameters) => {
      reached.resolve();
      return gate.promise.then(() => original(...parameters));
    });
    interceptOnce(node.db, 'tryInsertOrGetExisting', async (insert, parameters) => {
      const row = await insert(...parameters);
      if (!row.isNew) reached.resolve();
      return row;
    });
    const recorded = Promise.withResolvers();
    if (node.keys.getAddresses().length === 1) recorded.resolve();
    else interceptOnce(node.db, 'updateDutySigned', (update, parameters) => update(...parameters).finally(recorded.resolve));
    unfinished = { gate, signing: sign(node, duty) };
    await Promise.race([Promise.all([reached.promise, recorded.promise]), unfinished.signing]);
  },

  finish() {
    unfinished.gate.resolve();
    return unfinished.signing;
  },

  // A node of its own for each duty, all at once.
  async race(setup, rollup, duties) {
    const nodes = [];
    for (const index of duties.keys()) {
      nodes.push(await startNode({ ...setup, environment: { ...setup.environment, VALIDATOR_HA_NODE_ID: `racer-${index}` } }, rollup));
    }
    const results = await Promise.all(nodes.map((racer, index) => sign(racer, duties[index])));
    await Promise.all(nodes.map(({ store }) => store.stop()));
    return results;
  },

  // What the node's timer does once its rows are older than the configured age.
  async cleanUp() {
    await node.db.cleanupOwnStuckDuties(node.config.nodeId, 0);
  },

  startLater: async (setup, rollup, release) => laterNodes.push(await startNode(setup, rollup, release)) - 1,
  signLater: (index, duty) => sign(laterNodes[index], duty, true),
  stopLater: index => laterNodes[index].store.stop(),

  // Signs a transaction with the node's publisher, and resolves to the address that the signature recovers to.
  async signTransaction(index, chainId, to, value) {
    const data = encodeFunctionData({ abi: multicall3Abi, functionName: 'aggregate3', args: [[]] });
    const fees = { gas: 100_000n, maxFeePerGas: 10n ** 9n, maxPriorityFeePerGas: 1n };
    const transaction = { type: 'eip1559', chainId, to, value: BigInt(value), data, nonce: 0, ...fees };
    const [publisher] = laterNodes[index].manager.createPublisherSigners(0);
    const signature = (await publisher.signTransaction(transaction)).toViemTransactionSignature();
    return recoverTransactionAddress({ serializedTransaction: serializeTransaction(transaction, signature) });
  },

  // Returns the installed package's schema.js with the version and the insert of a later release.
  schemaSource({ version, insert }) {
    const source = readFileSync(new URL('schema.js', import.meta.resolve('@aztec/validator-ha-signer/db')), 'utf8');
    return source.replace(/SCHEMA_VERSION = \d+/, `SCHEMA_VERSION = ${version}`).replace(schema.INSERT_OR_GET_DUTY, () => insert);
  },

  migrate: (url, direction) => runMigrations(url, { direction }),

  // Every statement that the installed package's database class imports.
  statements() {
    const source = readFileSync(new URL('postgres.js', import.meta.resolve('@aztec/validator-ha-signer/db')), 'utf8');
    const names = source.match(/import \{([^}]*)\} from '.\/schema.js'/)[1].match(/\w+/g);
    return names.map(name => schema[name]).filter(value => typeof value === 'string');
  },
};

createServer(async (request, response) => {
  const { method, params } = await json(request);
  const answer = await Promise.try(orders[method], ...params).then(result => ({ result }), error => ({ error: error.message }));
  // A fault that follows must not fall into the millisecond in which a connection is still idle.
  while (node?.config.poolIdleTimeoutMs === 1 && node.db?.pool.totalCount > 0) await pause(2);
  response.setHeader('connection', 'close');
  response.end(JSON.stringify(answer));
}).listen(Number(process.argv[2]), '127.0.0.1');
