// Fifty peers in one process, built from the libp2p packages of official nodes: crowd.mjs SETTINGS_AS_JSON
// Forty are honest, and ten misbehave at a pace that leaves the processors to the nodes. `crowd.rs` controls them over JSON-RPC.
import { createHash, randomBytes } from 'node:crypto';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

import { gossipsub } from '@chainsafe/libp2p-gossipsub';
import { noise } from '@chainsafe/libp2p-noise';
import { yamux } from '@chainsafe/libp2p-yamux';
import { identify } from '@libp2p/identify';
import { createSecp256k1PeerId } from '@libp2p/peer-id-factory';
import { tcp } from '@libp2p/tcp';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { compressSync, uncompressSync } from 'snappy';

const { port, version, replicas, official, secondSlotMs, slotMs } = JSON.parse(process.argv[2]);
const MISBEHAVIOURS = ['filler', 'flooder', 'idle', 'padder', 'twice'];
const ROLES = [...MISBEHAVIOURS, ...MISBEHAVIOURS, ...Array(40).fill('honest')];
const PADDING_BYTES = { tx: 64 << 10, block_proposal: 256 << 10, checkpoint_proposal: 256 << 10, checkpoint_attestation: 1 << 10 };
const [SUCCESS, NOT_FOUND] = [0, 4];
// The size of a block proposal without transactions, and the offsets of its slot, its archive root and its signature's last byte.
const [BLOCK_BYTES, SLOT_AT, ARCHIVE_AT, RECOVERY_ID_AT] = [584, 280, 476, 575];

const topic = name => `/aztec/${name}/${version}`;
const u32 = value => Buffer.from(value.toString(16).padStart(8, '0'), 'hex');
const sized = bytes => Buffer.concat([u32(bytes.length), bytes]);
const padded = (name, data) => Buffer.concat([data, randomBytes(PADDING_BYTES[name])]);
const STATUS = Buffer.concat([sized(Buffer.from(version)), u32(0), sized(Buffer.from(`0x${'0'.repeat(64)}`)), u32(0)]);

// Returns an unsigned proposal for the adjacent slot that is further away in time. A replica ignores it without a penalty.
function filler() {
  const [block, slots] = [Buffer.alloc(BLOCK_BYTES), 1 + (Date.now() - secondSlotMs) / slotMs];
  block.writeUInt32BE(Math.floor(slots) + (slots % 1 < 0.5 ? 1 : -1), SLOT_AT);
  randomBytes(8).copy(block, ARCHIVE_AT + 8);
  block[RECOVERY_ID_AT] = 27;
  return sized(block);
}

class Peer {
  seen = { goodbyes: 0, padded: 0, attestations: [] };
  droppedBy = new Set();

  async start(role, peerId) {
    this.role = role;
    this.node = await createLibp2p({
      peerId,
      transports: [tcp()],
      // The window keeps its initial size, so that a few transactions fill it once a peer stops reading.
      streamMuxers: [yamux({ maxStreamWindowSize: 256 << 10 })],
      connectionEncryption: [noise()],
      connectionManager: { minConnections: 0 },
      services: {
        identify: identify({ protocolPrefix: 'aztec' }),
        pubsub: gossipsub({
          globalSignaturePolicy: 'StrictNoSign',
          // An honest peer forwards everything, because its only peers are the replicas. The others never give a verdict.
          asyncValidation: role !== 'honest',
          msgIdFn: message => createHash('sha256').update(message.topic).update(message.data).digest().subarray(0, 20),
          dataTransform: { inboundTransform: (_, data) => uncompressSync(Buffer.from(data)), outboundTransform: (_, data) => data },
        }),
      },
    });
    this.gossip = this.node.services.pubsub;
    const respond = (status, ...body) => ({ stream }) => void stream.sink([Buffer.from([status]), ...body]).catch(() => {});
    await this.node.handle('/aztec/req/status/1.0.0', respond(SUCCESS, compressSync(STATUS)));
    await this.node.handle('/aztec/req/goodbye/1.0.0', () => this.seen.goodbyes++);
    // A misbehaving peer leaves the replicas' requests for transactions unanswered.
    await this.node.handle(['/aztec/req/block_txs/1.0.0', '/aztec/req/tx/1.0.0'], request => {
      if (role === 'honest' || request.connection.remotePeer.toString() === official.id) respond(NOT_FOUND)(request);
    });
    this.node.addEventListener('peer:disconnect', ({ detail }) => this.droppedBy.add(detail.toString()));
    this.gossip.addEventListener('message', ({ detail }) => this.onMessage(detail.topic.split('/')[2], Buffer.from(detail.data)));
    Object.keys(PADDING_BYTES).forEach(name => this.gossip.subscribe(topic(name)));
    if (role === 'flooder') setInterval(() => this.send('block_proposal', Array.from({ length: 60 }, filler)), 1000);
    if (role === 'idle') setInterval(() => this.stopReading(), 500);
    await this.dial();
    this.keepDialling();
    return this;
  }

  onMessage(name, data) {
    if (data.length > 4 + data.readUInt32BE(0)) return void this.seen.padded++;
    if (this.role === 'twice' && name === 'checkpoint_attestation') this.seen.attestations.push(data.toString('hex'));
    if (this.role === 'padder') this.send(name, [padded(name, data)]);
    if (this.role === 'filler' && name.endsWith('proposal')) {
      this.send('block_proposal', Array.from({ length: 20 }, filler));
      this.send(name, [data]);
    }
  }

  // Sends the messages to each replica in one RPC.
  send(name, bodies) {
    const messages = bodies.map(data => ({ topic: topic(name), data: compressSync(data) }));
    replicas.forEach(({ id }) => this.gossip.sendRpc(id, { subscriptions: [], messages }));
  }

  // Withholds yamux's window updates, as a peer does whose application has stopped reading.
  stopReading() {
    this.gossip.streamsInbound.forEach(({ rawStream }) => (rawStream.sendWindowUpdate = () => {}));
  }

  connections({ id }) {
    return this.node.getConnections().filter(one => one.status === 'open' && one.remotePeer.toString() === id).length;
  }

  async dial() {
    // Fillers and padders also connect to the official validator, so that they can deliver its proposals first.
    for (const target of ['filler', 'padder'].includes(this.role) ? [...replicas, official] : replicas) {
      if (this.connections(target) < (this.role === 'twice' ? 2 : 1)) {
        const address = multiaddr(`/ip4/127.0.0.1/tcp/${target.port}/p2p/${target.id}`);
        await this.node.dial(address, { force: true }).catch(error => console.log(`${this.role} cannot dial: ${error.message}`));
      }
    }
  }

  async keepDialling() {
    for (;;) {
      await sleep(10_000);
      await this.dial();
    }
  }

  report() {
    const connections = replicas.map(replica => this.connections(replica));
    return { id: this.node.peerId.toString(), role: this.role, connections, dropped_by: [...this.droppedBy], ...this.seen };
  }
}

// The misbehaving peers get the lowest ids.
const ids = (await Promise.all(ROLES.map(() => createSecp256k1PeerId()))).sort((a, b) => Buffer.compare(a.toBytes(), b.toBytes()));
const peers = [];
for (const [index, role] of ROLES.entries()) peers.push(await new Peer().start(role, ids[index]));

const methods = {
  report: () => peers.map(peer => peer.report()),
  sendPadded(hex) {
    peers.find(peer => peer.role === 'padder').send('tx', [padded('tx', sized(Buffer.from(hex, 'hex')))]);
    return true;
  },
};
createServer(async (request, response) => {
  const { id, method, params } = await json(request);
  response.end(JSON.stringify({ jsonrpc: '2.0', id, result: methods[method](...params) }));
}).listen(port, '127.0.0.1');
