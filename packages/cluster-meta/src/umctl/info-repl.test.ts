import { RespWriter, ValueDecoder, type RespValue } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { parseNodeAddress } from '../node-address.ts';
import { findBackendInfo, parseInfoRepl, writeInfoRepl, type BackendInfo } from './info-repl.ts';

const [NEW, OLD] = ['b'.repeat(40), 'a'.repeat(40)];
const MASTER = ['cluster:demo', 'role:master', 'node_address:a:1', 'replica:b:2@b:9'];
const REPLICA = ['cluster:demo', 'role:replica', 'node_address:a:2', 'master:b:1@b:9'];
const STATUS = [
  'observed_role:replica',
  'link:connected',
  'offset:500',
  'state:ok',
  'down_for_ms:1',
  'mode:replica',
  'run_id:abc',
  'has_synced:1',
  'keys:4',
  'sampled_ago_ms:-1',
  `history:${NEW}:500:${OLD}:400`,
  'marker:1000-2:7@b:1',
];
const FLAGS = [
  ['loading:1', 'isLoading'],
  ['data_loss:1', 'hasDataLoss'],
  ['unresponsive:1', 'isUnresponsive'],
] as const;

function createReply(...servers: readonly (readonly string[])[]): RespValue {
  const bulk = (line: string): RespValue => ({ type: 'bulk', value: Buffer.from(`${line}\n`) });
  const items = servers.map((lines): RespValue => ({ type: 'array', items: lines.map(bulk) }));
  return { type: 'array', items };
}

/** Parses a reply, and checks that writing the result reproduces it. */
function roundTrip(reply: RespValue): readonly BackendInfo[] {
  const parsed = parseInfoRepl(reply);
  if (!parsed.ok) throw new Error(parsed.message);
  const decoder = new ValueDecoder();
  decoder.push(writeInfoRepl(new RespWriter(), parsed.value).take());
  expect(decoder.next()).toEqual(reply);
  return parsed.value;
}

test('round-trips the reply of undermoon 0.6.2', () => {
  const free = ['cluster:', 'role:master', 'node_address:a:3'];
  expect(roundTrip(createReply([...MASTER, 'replica:c:2@c:9'], REPLICA, free))).toMatchObject([
    { clusterName: 'demo', role: 'master', peers: [{ nodeAddress: 'b:2' }, {}], status: null },
    { nodeAddress: 'a:2', peers: [{ nodeAddress: 'b:1', proxyAddress: 'b:9' }], status: null },
    { clusterName: null, peers: [] },
  ]);
  expect(roundTrip(createReply())).toEqual([]);
});

test.each(FLAGS)('round-trips a status with %s', (line, flag) => {
  expect(roundTrip(createReply([...REPLICA, ...STATUS, line]))[0]?.status).toEqual({
    observedRole: 'replica',
    link: 'connected',
    offset: 500,
    state: 'ok',
    downForMs: 1,
    mode: 'replica',
    runId: 'abc',
    hasSynced: true,
    keyCount: 4,
    sampledAgoMs: null,
    history: { id: NEW, offset: 500, older: { id: OLD, offset: 400 } },
    marker: { master: 'b:1', version: 7, timeMs: 1000, sequence: 2 },
    ...Object.fromEntries(FLAGS.map(([, name]) => [name, name === flag])),
  });
});

test('does not mistake an unknown mode for a proxy without leases', () => {
  const reply = createReply([...REPLICA, 'down_for_ms:0', 'mode:added-later']);
  expect(findBackendInfo(reply, parseNodeAddress('a:2')!)?.status?.mode).toBe('waiting');
});

test('finds a server, ignoring unknown fields', () => {
  const reply = createReply(MASTER, [...REPLICA, 'added_later:1']);
  expect(findBackendInfo(reply, parseNodeAddress('a:2')!)?.role).toBe('replica');
  expect(findBackendInfo(reply, parseNodeAddress('a:3')!)).toBeNull();
});

test.each<[string, RespValue]>([
  ['error reply "ERR no"', { type: 'error', value: 'ERR no' }],
  ['at most 64 servers', { type: 'simple', value: 'OK' }],
  ['at most 64 servers', createReply(...Array.from({ length: 65 }, () => MASTER))],
  ['at most 256 lines', { type: 'array', items: [{ type: 'integer', value: 7 }] }],
  ['at most 256 lines', createReply(Array.from({ length: 257 }, () => 'a:b'))],
  ['role is missing', createReply(['node_address:a:1'])],
  ['node_address is "x"', createReply(['role:master', 'node_address:x'])],
  ['master is "b"', createReply([...REPLICA, 'master:b'])],
  ['down_for_ms is "-1"', createReply([...MASTER, 'down_for_ms:-1'])],
  ['down_for_ms is "9', createReply([...MASTER, `down_for_ms:${'9'.repeat(16)}`])],
  ['keys is "many"', createReply([...MASTER, 'down_for_ms:0', 'keys:many'])],
  ['history is "x:1"', createReply([...MASTER, 'down_for_ms:0', 'history:x:1'])],
])('rejects an invalid reply: %s', (message, reply) => {
  expect(parseInfoRepl(reply)).toEqual({
    ok: false,
    code: 'BAD_REPLY',
    message: expect.stringContaining(message) as string,
  });
});
