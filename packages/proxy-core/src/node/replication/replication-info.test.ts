import { parseNodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { parseSyncReport } from './replication-info.ts';

const MASTER = parseNodeAddress('10.0.0.1:7001')!;
const REPLICA = parseNodeAddress('10.0.0.2:7004')!;
const PAIR = ['role:master', `node_address:${MASTER}`, `replica:${REPLICA}@10.0.0.2:5299`];

function reply(...servers: readonly (readonly string[])[]): RespValue {
  const bulk = (line: string): RespValue => ({ type: 'bulk', value: Buffer.from(`${line}\n`) });
  return {
    type: 'array',
    items: servers.map((lines) => ({ type: 'array', items: lines.map(bulk) })),
  };
}

const OTHER = [
  'role:master',
  'node_address:10.0.0.1:7002',
  'down_for_ms:0',
  'last_in_sync_ago_ms:5',
];

test.each([
  [
    'copied',
    reply(OTHER, [...PAIR, 'down_for_ms:0', 'last_in_sync_ago_ms:70']),
    { kind: 'copied', copiedMs: 70 },
  ],
  ['never copied', reply([...PAIR, 'down_for_ms:0', 'last_in_sync_ago_ms:-1']), { kind: 'unsure' }],
  ['a proxy of undermoon 0.6.2', reply(PAIR), { kind: 'untold' }],
  ['another server', reply(OTHER), { kind: 'unsure' }],
  [
    'another replica first',
    reply([
      ...PAIR.slice(0, 2),
      'replica:10.0.0.3:1@10.0.0.3:2',
      PAIR[2]!,
      'down_for_ms:0',
      'last_in_sync_ago_ms:1',
    ]),
    { kind: 'unsure' },
  ],
  [
    'a replica by now',
    reply(['role:replica', PAIR[1]!, 'master:x:1@y:1', 'down_for_ms:0', 'last_in_sync_ago_ms:1']),
    { kind: 'unsure' },
  ],
  ['nonsense', reply([...PAIR, 'down_for_ms:0', 'last_in_sync_ago_ms:soon']), { kind: 'unsure' }],
  ['an error', { type: 'error', value: 'ERR no' }, { kind: 'unsure' }],
] as [string, RespValue, object][])('%s', (_, infoReply, report) => {
  expect(parseSyncReport(infoReply, MASTER, REPLICA)).toEqual(report);
});
