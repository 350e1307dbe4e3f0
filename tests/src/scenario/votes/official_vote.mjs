// Prints the slashing vote that the official code makes of offences: official_vote.mjs JSON
// JSON has the offences as nodeAdmin_getSlashOffenses lists them, the number of their round, and that round's committees.
import { EthAddress } from '@aztec/foundation/eth-address';
import { OffenseSchema, encodeSlashConsensusVotes, getSlashConsensusVotesFromOffenses } from '@aztec/stdlib/slashing';

const { offences, committees, round } = JSON.parse(process.argv[2]);
// These are the parameters of the development L1's profile `votes`.
const settings = { slashingAmounts: [10n, 20n, 50n].map(tokens => tokens * 10n ** 18n), epochDuration: 4, targetCommitteeSize: 4 };
const levels = getSlashConsensusVotesFromOffenses(
  offences.map(offence => OffenseSchema.parse(offence)),
  committees.map(committee => committee.map(member => EthAddress.fromString(member))),
  committees.map((_, index) => BigInt(round * committees.length + index)),
  settings,
);
console.log(JSON.stringify({ votes: `0x${encodeSlashConsensusVotes(levels).toString('hex')}` }));
process.exit(0);
