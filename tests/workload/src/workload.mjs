// The official side of lib.rs: workload.mjs INPUT RUNS. The input is the chain as JSON, then a transaction in hex on each line.
import { writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';

import { Fr } from '@aztec/aztec.js/fields';
import { protocolContractNames } from '@aztec/protocol-contracts';
import { BundledProtocolContractsProvider } from '@aztec/protocol-contracts/providers/bundle';
import { PublicProcessorFactory } from '@aztec/simulator/server';
import { PublicSimulatorConfig } from '@aztec/stdlib/avm';
import { AztecAddress } from '@aztec/stdlib/aztec-address';
import { GasFees } from '@aztec/stdlib/gas';
import { MerkleTreeId, PublicDataTreeLeaf } from '@aztec/stdlib/trees';
import { GlobalVariables, Tx } from '@aztec/stdlib/tx';
import { NativeWorldStateService } from '@aztec/world-state/native';

const [input, output] = process.argv.slice(2);
const [head, ...transactions] = await Array.fromAsync((await open(input)).readLines());
const chain = JSON.parse(head);
const field = hex => Fr.fromHexString(hex);

const [classes, instances] = [new Map(), new Map()];
for (const name of protocolContractNames) {
  const { contractClass, instance } = await new BundledProtocolContractsProvider().getProtocolContractArtifact(name);
  classes.set(`${contractClass.id}`, { ...contractClass, privateFunctions: [], utilityFunctions: [] });
  instances.set(`${instance.address}`, instance);
}
// What no instruction can read is taken from a contract of the protocol.
const [[anyClass], [anyInstance]] = [classes.values(), instances.values()];
for (const [id, code] of chain.classes) classes.set(id, { ...anyClass, id: field(id), packedBytecode: Buffer.from(code, 'hex') });
for (const [address, id, deployer, initializationHash] of chain.instances) {
  instances.set(address, {
    ...anyInstance,
    address: AztecAddress.fromString(address),
    deployer: AztecAddress.fromString(deployer),
    originalContractClassId: field(id),
    currentContractClassId: field(id),
    initializationHash: field(initializationHash),
  });
}
const factory = new PublicProcessorFactory({
  getContract: async address => instances.get(`${address}`),
  getContractClass: async id => classes.get(`${id}`),
  // A node has it on disk, and the simulator only tells code apart by it.
  getBytecodeCommitment: async id => id,
  getDebugFunctionName: async () => undefined,
});

const state = await NativeWorldStateService.tmp();
const fork = await state.fork();
await fork.sequentialInsert(MerkleTreeId.PUBLIC_DATA_TREE, [new PublicDataTreeLeaf(...chain.balance.map(field)).toBuffer()]);
await fork.appendLeaves(MerkleTreeId.L1_TO_L2_MESSAGE_TREE, chain.messages.map(field));

const gas = ({ daGas, l2Gas }) => ({ da_gas: daGas, l2_gas: l2Gas });
const block = { blockNumber: chain.block, timestamp: BigInt(chain.timestamp), gasFees: new GasFees(...chain.fees) };
const runs = [];
for (const hex of transactions) {
  const tx = Tx.fromBuffer(Buffer.from(hex, 'hex'));
  const { chainId, version } = tx.data.constants.txContext;
  // Nothing is collected, as in a block of a network with proofs.
  const processor = factory.create(fork, GlobalVariables.empty({ ...block, chainId, version }), PublicSimulatorConfig.empty());
  const before = process.cpuUsage();
  const [[done], [failed]] = await processor.process([tx]);
  const { user, system } = process.cpuUsage(before);
  runs.push({
    result: done && [done.txEffect.toBuffer().toString('hex'), [done.gasUsed.billedGas, done.gasUsed.totalGas].map(gas)],
    failure: failed?.error.message,
    processor_us: user + system,
  });
}
writeFileSync(output, JSON.stringify(runs));
await fork.close();
await state.close();
process.exit(0);
