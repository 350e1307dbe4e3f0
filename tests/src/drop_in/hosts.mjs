// Preloaded into official software in the place of a DNS server: ollin.example has the addresses in REPLICA_ADDRESSES, in that order.
import dns from 'node:dns';

const { lookup } = dns;

dns.lookup = (name, options, answer) => {
  if (name !== 'ollin.example') return lookup(name, options, answer);
  const all = process.env.REPLICA_ADDRESSES.split(',').map(address => ({ address, family: 4 }));
  process.nextTick(() => (options.all ? answer(null, all) : answer(null, all[0].address, 4)));
};
