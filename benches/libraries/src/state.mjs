// The official side of state.rs: state.mjs EFFECTS MEASURED. One checkpoint of one block for each list of effects.
import { readFileSync, writeFileSync } from 'node:fs';

import { LightweightCheckpointBuilder } from '@aztec/prover-client/light';
import { Gas } from '@aztec/stdlib/gas';
import { GlobalVariables, TxEffect } from '@aztec/stdlib/tx';
import { NativeWorldStateService } from '@aztec/world-state/native';

const [input, output] = process.argv.slice(2);
const state = await NativeWorldStateService.tmp();
const measured = { blocks: [] };

async function timed(work) {
  const [started, before] = [performance.now(), process.cpuUsage()];
  const done = await work();
  const { user, system } = process.cpuUsage(before);
  return [done, { wall_us: Math.round((performance.now() - started) * 1000), processor_us: user + system }];
}

for (const [index, effects] of JSON.parse(readFileSync(input)).entries()) {
  const globals = GlobalVariables.empty({ blockNumber: index + 1 });
  const transactions = effects
    .map(bytes => TxEffect.fromBuffer(Buffer.from(bytes)))
    .map(txEffect => ({ txEffect, hash: txEffect.txHash, gasUsed: { billedGas: Gas.empty() } }));
  const fork = await state.fork();
  const [block, building] = await timed(async () => {
    const builder = await LightweightCheckpointBuilder.startNewCheckpoint(index + 1, globals, [], [], fork);
    return builder.addBlock(globals, transactions, { insertTxsEffects: true });
  });
  await fork.close();
  const [, syncing] = await timed(() => state.handleL2BlockAndMessages(block, []));
  measured.blocks.push([building, syncing]);
  measured.archive = block.archive.root.toString();
}
writeFileSync(output, JSON.stringify(measured));
await state.close();
process.exit(0);
