// Official wallet software, unchanged, between two kinds of node: wallet.mjs PORT READS SENDS...
// Transactions, their validation, fees and receipts go to SENDS in turn; notes and witnesses come from READS.
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

import { getInitialTestAccountsData } from '@aztec/accounts/testing';
import { AztecAddress } from '@aztec/aztec.js/addresses';
import { BatchCall } from '@aztec/aztec.js/contracts';
import { Fr } from '@aztec/aztec.js/fields';
import { deriveKeys } from '@aztec/aztec.js/keys';
import { createAztecNodeClient } from '@aztec/aztec.js/node';
import { retryUntil } from '@aztec/foundation/retry';
import { AMMContract } from '@aztec/noir-contracts.js/AMM';
import { PrivateTokenContract } from '@aztec/noir-contracts.js/PrivateToken';
import { TokenContract } from '@aztec/noir-contracts.js/Token';
import { EmbeddedWallet } from '@aztec/wallets/embedded';

const [port, ...urls] = process.argv.slice(2);
const [reads, ...sends] = urls.map(url => createAztecNodeClient(url));
const SHARE = 1000n;
const wait = { timeout: 240 };
const accepted = [];
const turns = {};
// While `gate` is set, a finished transaction waits there: the scenario chooses the slot.
let gate = null;

// A node that is down is passed over, as a load balancer would do it; a refusal is an answer.
async function inTurn(method, ...args) {
  for (let left = sends.length; ; ) {
    turns[method] = (turns[method] ?? -1) + 1;
    try {
      return await sends[turns[method] % sends.length][method](...args);
    } catch (error) {
      if (--left === 0 || /Invalid tx/.test(error.message)) throw error;
    }
  }
}

const split = {
  isValidTx: (...args) => inTurn('isValidTx', ...args),
  getCurrentMinFees: () => inTurn('getCurrentMinFees'),
  async sendTx(tx) {
    if (gate) await new Promise(open => gate.push(open));
    await inTurn('sendTx', tx);
    accepted.push(tx.getTxHash().toString());
  },
  async getTxReceipt(hash) {
    const receipt = await inTurn('getTxReceipt', hash);
    // The wallet's next step reads the notes of this block.
    const isRead = async () => (await reads.getWorldStateSyncStatus()).latestBlockNumber >= receipt.blockNumber;
    if (receipt.status === 'checkpointed') await retryUntil(isRead, 'the block', wait.timeout, 0.2);
    return receipt;
  },
};

const wallet = await EmbeddedWallet.create(new Proxy(reads, { get: (node, name) => split[name] ?? node[name] }), { ephemeral: true });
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

  async deployAccounts() {
    // Scenarios share a chain.
    if (await inTurn('getContract', admin)) return;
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
    await orders[(await json(request)).method]();
    response.end(JSON.stringify({ result: accepted }));
  } catch (error) {
    response.end(JSON.stringify({ error: error.stack }));
  }
}).listen(Number(port), '127.0.0.1');
