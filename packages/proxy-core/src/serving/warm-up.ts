import { hash } from 'node:crypto';
import { type NodeAddress, parseNodeAddress, parseSetCluster } from '@undermoon/cluster-meta';
import { isArityOk, lookupCommand, singleKeyIndex } from '@undermoon/commands';
import { encodeCommand, type RequestScanner, scanReply } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import type { CommandHeads } from '../event-loop/command-heads.ts';
import { withMovedSlots } from '../node/migration/task-routes.ts';
import type { SlotMarks } from '../routing/held-slots.ts';
import {
  buildRoutingTable,
  EMPTY_TABLE,
  peerTargetOf,
  type RoutingTable,
} from '../routing/routing-table.ts';
import { ClusterReplies } from '../control/cluster-replies.ts';
import { wordsFrom } from '../control/command-words.ts';
import { shareTable, takeTable } from '../routing/shared-table.ts';

interface WarmLoop {
  readonly scanner: RequestScanner;
  readonly heads: CommandHeads;
  commandList(protocol: 2 | 3): Buffer;
}

const METADATA_ROUNDS = 10;
const PEERS = 100;
const DRAWN = ['SLOTS', 'SHARDS', 'NODES', 'METADATA'] as const;
const ROUNDS = 3000;
const MANY_WORDS = 200;
/** After so many rounds the runtime has compiled the code. */
const LARGE_ROUNDS = 30;
const LARGE = encodeCommand([
  'DEL',
  ...Array.from({ length: MANY_WORDS }, (_, i) => 'k'.repeat(1 + (i % 20))),
]);

/**
 * Runs made-up commands through the parser until the runtime has compiled it. Otherwise the first requests after a
 * start take 10 to 20 ms longer (measured). It also makes the reply to COMMAND, which some clients ask for first and
 * which takes 7 ms.
 */
export function warmUp(loop: WarmLoop): void {
  const { scanner, heads } = loop;
  loop.commandList(2);
  loop.commandList(3);
  const requests = Buffer.concat([
    encodeCommand(['GET', 'key:000000000001']),
    encodeCommand(['SET', 'key:{tag}:2', 'v'.repeat(64)]),
    encodeCommand(['HSET', 'hash', 'field', 'value']),
  ]);
  const replies = Buffer.from(`+OK\r\n:1\r\n$3\r\nabc\r\n*2\r\n$1\r\na\r\n$-1\r\n_\r\n`);
  for (let round = 0; round < ROUNDS; round++) {
    if (round < LARGE_ROUNDS) scanLarge(scanner);
    for (let pos = 0; pos < requests.length;) {
      const end = scanner.scan(requests, pos, requests.length);
      const [nameStart = 0, keyStart = 0] = scanner.argStart;
      const [nameEnd = 0, keyEnd = 0] = scanner.argEnd;
      const id = lookupCommand(requests, nameStart, nameEnd);
      if (isArityOk(id, scanner.argc) && singleKeyIndex(id) === 1) {
        keySlot(requests, keyStart, keyEnd);
      }
      heads.learn(requests, pos, nameEnd + 2, scanner.argc, id);
      const rest = heads.find(requests, pos, requests.length);
      scanner.scanRest(requests, rest, requests.length, heads.argsLeft);
      pos = end;
    }
    for (let pos = 0; pos < replies.length;) pos = scanReply(replies, pos, replies.length);
  }
}

/**
 * Scans a command with many words that comes in two reads, as metadata does. Otherwise the compiled code would have
 * to be thrown away when the first metadata comes.
 */
function scanLarge(scanner: RequestScanner): void {
  scanner.scan(LARGE, 0, LARGE.length);
  scanner.scan(LARGE, 0, LARGE.length >> 1);
  scanner.resume(LARGE, 0, LARGE.length, scanner.argsLeft, scanner.resumeOffset);
}

/**
 * Reads made-up metadata and makes the replies about it until the runtime has compiled the code. Otherwise the first
 * metadata of a thousand proxies blocks the event loop for 30 ms, and the first CLUSTER SLOTS for 50 ms.
 */
export function warmUpMetadata(self: NodeAddress): void {
  const words = metadataWords().map((word) => Buffer.from(word));
  for (let round = 0; round < METADATA_ROUNDS; round++) {
    const read = wordsFrom(words, 0);
    const parsed = typeof read === 'number' ? null : parseSetCluster(read);
    if (parsed?.ok !== true) throw new Error('the made-up metadata was refused');
    const table = buildRoutingTable(parsed.value, self);
    const own = { address: self, replicaAddress: null };
    const replies = new ClusterReplies(own, (text) => hash('sha1', text));
    for (const kind of DRAWN) replies.bytesOf(table, kind, 2);
  }
}

function metadataWords(): readonly string[] {
  const rangesOf = (peer: number): readonly string[] =>
    Array.from(
      { length: 8 },
      (_, i) => `${(i * PEERS + peer) * 20}-${(i * PEERS + peer) * 20 + 9}`,
    );
  const peers = Array.from({ length: PEERS }, (_, peer) => [
    `peer:${peer + 1}`,
    '8',
    ...rangesOf(peer),
  ]);
  const replicas = peers.flatMap(([master = ''], i) => [master, `copy:${i + 1}`]);
  return ['v2', '1', 'NOFLAG', 'warm-up', 'PEER', ...peers.flat(), 'REPLICA', ...replicas];
}

interface TableUser {
  useTable(table: RoutingTable): void;
  holdSlots(slots: SlotMarks): void;
}

/**
 * Gives an event loop a made-up routing table and takes it back, before there are clients. Otherwise the first change
 * takes 2 ms longer, mostly for the code that handles servers beside the proxy. Connections are only opened when they
 * are used, so none is made here.
 */
export function warmUpSwap(loop: TableUser): void {
  const address = parseNodeAddress('127.0.0.1:1');
  if (address === null) return;
  const { slots } = EMPTY_TABLE;
  // As in a real change of metadata, some slots are held and others are not.
  loop.holdSlots(Uint8Array.from(slots, (_, slot) => slot & 1));
  const table = {
    ...EMPTY_TABLE,
    slots: slots.map((_, slot) => (slot < slots.length / 2 ? 0 : -2)),
    localNodes: [address],
    peerStart: 1,
    peers: [peerTargetOf(address)],
  };
  // The table comes in the form in which threads pass it on.
  loop.useTable(takeTable(shareTable(table)));
  // Clients wait for these changes when slots are handed over.
  const ranges = [[0, 0]] as const;
  loop.useTable(withMovedSlots(table, [{ ranges, owner: { kind: 'open' } }]));
  loop.useTable(withMovedSlots(table, [{ ranges, owner: { kind: 'server', address } }]));
  loop.useTable(EMPTY_TABLE);
}
