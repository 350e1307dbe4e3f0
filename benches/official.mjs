// Drives the official HA signer: node official.mjs NODE_MODULES DATABASE_URL...
// Reads orders {database, millis, pause}, one JSON a line; answers {spent_us, elapsed_us}, the time of every signWithProtection.
// {database, committee: {first, size}} requests those keys' attestations at once, and answers the microseconds until the last is signed.
// {chain} makes the duties fit a running chain, and must come before the first load. {settings} adds a database.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { setDefaultCACertificates } from 'node:tls';
import { pathToFileURL } from 'node:url';

const [modules, ...urls] = process.argv.slice(2);
const { resolve } = createRequire(`${modules}/@aztec/validator-ha-signer/package.json`);
const official = name => import(pathToFileURL(resolve(name)));
const { createHASigner } = await official('@aztec/validator-ha-signer/factory');
const { runMigrations } = await official('@aztec/validator-ha-signer/migrations');
const { DutyType } = await official('@aztec/validator-ha-signer/types');
const { EthAddress } = await official('@aztec/foundation/eth-address');
const { Buffer32 } = await official('@aztec/foundation/buffer');
const { Secp256k1Signer } = await official('@aztec/foundation/crypto/secp256k1-signer');
const { RemoteSigner } = await official('@aztec/node-keystore');

let attesters;
let rollup = `0x${'cc'.repeat(20)}`;
// The duty of each attester in a round.
let contextOf;
let slotNow;
let next = 0;
const signers = [];

async function add({ signerUrl, ...settings }) {
  await runMigrations(settings.databaseUrl);
  const { signer } = await createHASigner({
    nodeId: 'bench',
    ...settings,
    haSigningEnabled: true,
    l1Contracts: { rollupAddress: EthAddress.fromString(rollup) },
    pollingIntervalMs: 100,
    signingTimeoutMs: 3000,
  });
  await signer.start();
  const sign = async (attester, hash) => (signerUrl ? new RemoteSigner(attester.address, signerUrl) : attester).signMessage(hash);
  return signers.push({ signer, sign }) - 1;
}

// A cluster grants only the present slot, so its many duties are blocks, numbered anew in each slot. They start at 1, because a
// node that builds block 0 and never finishes its slot is put on standby.
function useChain(chain) {
  attesters = chain.keys.map(key => new Secp256k1Signer(Buffer32.fromString(key)));
  rollup = chain.rollup;
  setDefaultCACertificates([readFileSync(chain.authority, 'utf8')]);
  const firstRounds = {};
  slotNow = () => Math.floor((Date.now() / 1000 - chain.genesis) / chain.seconds);
  contextOf = round => {
    const slot = slotNow();
    firstRounds[slot] ??= round;
    return { slot, blockNumber: round, blockIndexWithinCheckpoint: 1 + round - firstRounds[slot], dutyType: DutyType.BLOCK_PROPOSAL };
  };
  return null;
}

async function load({ database, millis, pause }) {
  const { signer, sign } = signers[database];
  const spent_us = [];
  const started = performance.now();
  while (performance.now() < started + millis) {
    const number = next++;
    const attester = attesters[number % attesters.length];
    const message = Buffer32.fromBigInt(BigInt(number + 1));
    const context = contextOf(Math.floor(number / attesters.length));
    const called = performance.now();
    await signer.signWithProtection(attester.address, message, context, hash => sign(attester, hash));
    spent_us.push(Math.round((performance.now() - called) * 1000));
    await sleep(pause);
  }
  return { spent_us, elapsed_us: Math.round((performance.now() - started) * 1000) };
}

// All attestations of a slot have the same message, as those of a real committee do. Its high bit keeps it apart from the
// blocks' messages, because a cluster refuses a message that a key has for another duty.
async function attest({ database, committee: { first, size } }) {
  const { signer, sign } = signers[database];
  const slot = slotNow();
  const message = Buffer32.fromBigInt((1n << 128n) + BigInt(slot));
  const context = { slot, blockNumber: 0, dutyType: DutyType.ATTESTATION };
  const attestWith = attester => signer.signWithProtection(attester.address, message, context, hash => sign(attester, hash));
  const called = performance.now();
  await Promise.all(attesters.slice(first, first + size).map(attestWith));
  return Math.round((performance.now() - called) * 1000);
}

function perform(order) {
  if (order.chain) return useChain(order.chain);
  if (order.settings) return add(order.settings);
  return order.committee ? attest(order) : load(order);
}

for (const databaseUrl of urls) await add({ databaseUrl });
console.log('ready');
for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await perform(JSON.parse(line))));
}
process.exit(0);
