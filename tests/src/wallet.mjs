// Official wallet software, unchanged, that knows no other nodes than these: wallet.mjs PORT NODE...
// It asks one of them until that one is down, takes its transactions to all in turn, and records what it has asked.
import { rejects, strictEqual } from 'node:assert';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

import { getInitialTestAccountsData } from '@aztec/accounts/testing';
import { AztecAddress } from '@aztec/aztec.js/addresses';
import { BatchCall } from '@aztec/aztec.js/contracts';
import { Fr } from '@aztec/aztec.js/fields';
import { deriveKeys } from '@aztec/aztec.js/keys';
import { createAztecNodeClient } from '@aztec/aztec.js/node';
import { jsonStringify } from '@aztec/foundation/json-rpc';
import { defaultFetch } from '@aztec/foundation/json-rpc/client';
import { retryUntil } from '@aztec/foundation/retry';
import { AMMContract } from '@aztec/noir-contracts.js/AMM';
import { PrivateTokenContract } from '@aztec/noir-contracts.js/PrivateToken';
import { TokenContract } from '@aztec/noir-contracts.js/Token';
import { EmbeddedWallet } from '@aztec/wallets/embedded';

const [port, ...urls] = process.argv.slice(2);
const SHARE = 1000n;
const wait = { timeout: 240 };
const accepted = [];
const recorded = new Set();
// While `gate` is set, a finished transaction waits there: the scenario chooses the slot.
let gate = null;

// A node that is down is passed over, as a load balancer would do it; a refusal is an answer.
async function firstThatAnswers(first, batch) {
  for (let at = first; ; at++) {
    try {
      return { at, ...(await defaultFetch(urls[at % urls.length], batch)) };
    } catch (error) {
      if (at === first + urls.length) throw error;
    }
  }
}

let home = 0;
const reader = createAztecNodeClient(urls[0], {}, async (_, batch) => {
  for (const { method, params } of batch) recorded.add(jsonStringify([method, params]));
  const answer = await firstThatAnswers(home, batch);
  home = Math.max(home, answer.at);
  return answer;
});

const senders = urls.map(url => createAztecNodeClient(url));
let turn = 0;
async function sendTx(tx) {
  if (gate) await new Promise(open => gate.push(open));
  for (let left = senders.length; ; ) {
    try {
      await senders[turn++ % senders.length].sendTx(tx);
      break;
    } catch (error) {
      if (--left === 0 || /Invalid tx/.test(error.message)) throw error;
    }
  }
  accepted.push(tx.getTxHash().toString());
}

const wallet = await EmbeddedWallet.create({ ...reader, sendTx }, { ephemeral: true });
// The price of gas on a young chain jumps.
wallet.setMinFeePadding(20);
const accounts = [];
for (const { secret, salt, signingKey } of await getInitialTestAccountsData()) {
  accounts.push(await wallet.createSchnorrAccount(secret, salt, signingKey));
}
const owners = accounts.map(account => account.address);
const [admin, ...others] = owners;
const balances = owners.map(() => SHARE);
let token, transfers, exchange, sold, bought;
// What the exchange holds of the two tokens.
const reserves = [100n * SHARE, 100n * SHARE];

const deployPublicToken = async () => (await TokenContract.deploy(wallet, admin, 'Test', 'TST', 18).send({ from: admin, wait })).contract;
const batch = calls => new BatchCall(wallet, calls).send({ from: admin, wait });
const allowExchange = action => wallet.createAuthWit(admin, { caller: exchange.address, action });
const unlessFailed = (condition, what) => Promise.race([transfers, retryUntil(condition, what, wait.timeout, 0.05)]);

const orders = {
  accepted() {},

  trustProposed() {
    wait.waitForStatus = 'proposed';
  },

  async deployAccounts() {
    // Scenarios share a chain.
    if (await reader.getContract(admin)) return;
    const deploy = async (account, index) =>
      (await account.getDeployMethod()).send({ from: AztecAddress.ZERO, skipClassPublication: index > 0, skipInstancePublication: index > 0, wait });
    await Promise.all(accounts.map(deploy));
  },

  async deployPrivateToken() {
    // The contract owns the notes of its admin and its supply, and needs keys for them.
    const secret = Fr.random();
    const deployment = PrivateTokenContract.deployWithPublicKeys((await deriveKeys(secret)).publicKeys, wallet, 3n * SHARE, admin);
    const instance = await deployment.getInstance({ deployer: admin });
    await wallet.registerContract(instance, PrivateTokenContract.artifact, secret);
    const unpublished = { skipClassPublication: true, skipInstancePublication: true };
    token = (await deployment.send({ from: admin, additionalScopes: [instance.address], ...unpublished, wait })).contract;
    await batch(others.map(owner => token.methods.transfer(SHARE, admin, owner)));
  },

  async usePublicToken() {
    const contract = await deployPublicToken();
    await contract.methods.mint_to_public(admin, SHARE).send({ from: admin, wait });
  },

  async deployExchange() {
    // The first publishes the class.
    const shares = await deployPublicToken();
    [sold, bought] = await Promise.all([deployPublicToken(), deployPublicToken()]);
    exchange = (await AMMContract.deploy(wallet, sold.address, bought.address, shares.address).send({ from: admin, wait })).contract;
    await batch([shares.methods.set_minter(exchange.address, true)]);
  },

  mint: () => batch([
    ...[sold, bought].map(({ methods }) => methods.mint_to_private(admin, 200n * SHARE)),
    sold.methods.mint_to_public(admin, 3n * SHARE),
    sold.methods.transfer_in_public(admin, others[0], SHARE, 0),
  ]),

  async addLiquidity() {
    const nonce = Fr.random();
    const deposit = ({ methods }, index) =>
      allowExchange(methods.transfer_to_public_and_prepare_private_balance_increase(admin, exchange.address, reserves[index], nonce));
    const authWitnesses = await Promise.all([sold, bought].map(deposit));
    await exchange.methods.add_liquidity(...reserves, ...reserves, nonce).send({ from: admin, authWitnesses, wait });
  },

  async prepareSwap() {
    const nonce = Fr.random();
    const authWitnesses = [await allowExchange(sold.methods.transfer_to_public(admin, exchange.address, SHARE, nonce))];
    // A constant product, after a fee of 0.3 %.
    reserves[1] -= (997n * SHARE * reserves[1]) / (1000n * reserves[0] + 997n * SHARE);
    reserves[0] += SHARE;
    gate = [];
    transfers = exchange.methods.swap_exact_tokens_for_tokens(sold.address, bought.address, SHARE, 1, nonce).send({ from: admin, authWitnesses, wait });
    await unlessFailed(() => gate.length === 1, 'the swap');
  },

  async checkExchange() {
    const expected = [
      [sold.methods.balance_of_public(others[0]), SHARE],
      [sold.methods.balance_of_public(exchange.address), reserves[0]],
      [bought.methods.balance_of_public(exchange.address), reserves[1]],
      [bought.methods.balance_of_private(admin), 200n * SHARE - reserves[1]],
    ];
    for (const [index, [call, balance]] of expected.entries()) {
      const { result } = await call.simulate({ from: admin });
      if (result !== balance) throw new Error(`balance ${index} is ${result}, expected ${balance}`);
    }
  },

  // None of it is sent, so that an official node can be asked the same afterwards.
  async simulate() {
    const from = admin;
    await sold.methods.transfer_to_private(others[0], SHARE).simulate({ from, fee: { estimateGas: true } });
    // The wallet finds the words and the line from the node's revert data and offsets.
    await rejects(sold.methods.set_admin(others[0]).simulate({ from: others[0] }), /Assertion failed: caller is not admin '.+'/);
  },

  // A new wallet with nothing but the keys and one node's URL finds the notes again.
  async restore() {
    const restored = await EmbeddedWallet.create(urls[home % urls.length], { ephemeral: true });
    const [{ secret, salt, signingKey }] = await getInitialTestAccountsData();
    await restored.createSchnorrAccount(secret, salt, signingKey);
    await restored.registerContract(await reader.getContract(bought.address), TokenContract.artifact);
    const { result } = await bought.withWallet(restored).methods.balance_of_private(admin).simulate({ from: admin });
    strictEqual(result, 200n * SHARE - reserves[1]);
  },

  // Each account pays the next one.
  async prepareTransfers() {
    gate = [];
    transfers = Promise.all(owners.map((from, index) => {
      const [amount, next] = [BigInt(index + 1), (index + 1) % owners.length];
      balances[index] -= amount;
      balances[next] += amount;
      return token.methods.transfer(amount, from, owners[next]).send({ from, wait });
    }));
    await unlessFailed(() => gate.length === owners.length, 'the transfers');
  },

  async sendTransfers() {
    const all = accepted.length + gate.length;
    gate.forEach(open => open());
    gate = null;
    await unlessFailed(() => accepted.length === all, 'the answers');
  },

  awaitTransfers: () => transfers,

  async checkBalances() {
    for (const [index, from] of owners.entries()) {
      const { result } = await token.methods.get_balance(from).simulate({ from });
      if (result !== balances[index]) throw new Error(`account ${index} has ${result}, expected ${balances[index]}`);
    }
  },
};

createServer(async (request, response) => {
  try {
    const { method } = await json(request);
    if (method === 'recorded') return response.end(`{"result":[${[...recorded]}]}`);
    await orders[method]();
    response.end(JSON.stringify({ result: accepted }));
  } catch (error) {
    response.end(JSON.stringify({ error: error.stack }));
  }
}).listen(Number(port), '127.0.0.1');
