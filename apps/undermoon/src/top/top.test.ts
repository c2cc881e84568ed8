import { PassThrough } from 'node:stream';

import type { ClusterView, MonitorView, Problem, ShardMember, ShardView } from '@undermoon/admin';
import { expect, it, vi } from 'vitest';

import { formatFrame, type Frame } from './frame.ts';
import { FullScreen } from './full-screen.ts';

function createShard(number: number, isReplicaDown = false): ShardView {
  const server = {
    address: `10.100.100.${number}:7001`,
    keyCount: 123_456,
    memoryBytes: 1.5 * 2 ** 30,
    maxMemoryBytes: 2 ** 31,
    lagMs: 0,
    requiresAuth: false,
    isInSync: true,
    replication: { isLinkUp: true },
  } as ShardMember;
  return {
    id: number,
    master: server,
    replicas: [isReplicaDown ? { ...server, replication: null } : server],
    service: { reads: 'ok', writes: 'ok', failures: [] },
    traffic: { opsPerSecond: number * 1000, errorsPerSecond: 0, p50Ms: 0.25, p99Ms: 12.3 },
  };
}

const PROBLEM = {
  code: 'REPLICA_UNREACHABLE',
  severity: 'warning',
  message: 'a replica is unreachable',
  remediation: null,
  fix: 'Start it',
} as Problem;

const CLUSTER = {
  name: 'demo',
  keyCount: 0,
  memoryBytes: 0,
  clientCount: 20,
  commands: [],
  errors: [],
  traffic: null,
  shards: Array.from({ length: 50 }, (_, index) => createShard(index + 1, index === 6)),
  migrations: [
    {
      from: 'a:1',
      to: 'b:1',
      slotCount: 9,
      progress: { state: 'copying', done: 0.5 },
      secondsLeft: 41.5,
    },
  ],
} as unknown as ClusterView;

const FRAME: Frame = {
  brokerUrl: 'http://b:7799',
  view: {
    time: 0,
    pollIntervalMs: 1000,
    problems: [PROBLEM],
    clusters: [CLUSTER],
  } as unknown as MonitorView,
  hotKeys: [
    {
      key: 'user:42',
      database: 0,
      slot: 1,
      readsPerSecond: 900,
      writesPerSecond: 0.5,
      master: null,
    },
  ],
};

it('shows errors by type and traffic by command within the same rows', () => {
  const errors = [
    { type: 'NOPERM', perSecond: 660, sampleCommand: 'set', users: ['shop', 'blog'], shards: [1] },
  ];
  const clusters = [{ ...CLUSTER, errors, commands: [{ name: 'set', perSecond: 700 }] }];
  const lines = formatFrame(
    { ...FRAME, view: { ...FRAME.view, clusters } },
    { hasColor: false, columns: 100, rows: 20 },
  );
  expect(lines.join('\n')).toContain(
    'errors/s:   NOPERM 660 on SET (shop, ...)\ncommands/s: SET 700',
  );
  expect(lines).toHaveLength(20);
});

it('fits a small screen, with the degraded shard before the busiest', () => {
  const lines = formatFrame(FRAME, { hasColor: false, columns: 100, rows: 20 });
  expect(lines.slice(1).map((line) => line.replaceAll(/ +/g, ' '))).toEqual([
    '',
    'warning a replica is unreachable',
    ' fix: Start it',
    '',
    'demo: 50 shards, 0 keys, 0 B, 20 connections',
    'SHARD MASTER OPS/S ERR/S P50 P99 KEYS MEMORY LAG',
    '7 10.100.100.7:7001 7,000 0 0.25 ms 12.3 ms 123,456 1.5 GiB 75% down',
    ...[50, 49, 48, 47, 46].map(
      (n) => `${n} 10.100.100.${n}:7001 ${n},000 0 0.25 ms 12.3 ms 123,456 1.5 GiB 75% 0 ms`,
    ),
    'and 44 more shards',
    '',
    'MIGRATING FROM TO SLOTS STATE DONE TIME LEFT',
    'a:1 b:1 9 copying 50% 42 s',
    '',
    'HOT KEY READS/S WRITES/S MASTER',
    '"user:42" 900 0.5 -',
  ]);
});

it('lists every shard within 100 columns if the output scrolls', () => {
  const lines = formatFrame(FRAME, { hasColor: false, columns: 100, rows: null });
  expect(lines.filter((line) => line.includes(':7001'))).toHaveLength(50);
  expect(lines.filter((line) => line.length >= 100)).toEqual([]);
});

it.each(['q', '\u0003'])('redraws on resize, quits on %j and restores the terminal', (key) => {
  const modes: boolean[] = [];
  const input = Object.assign(new PassThrough(), {
    isTTY: true,
    setRawMode: (isRaw: boolean): unknown => modes.push(isRaw) && input,
  });
  const output = Object.assign(new PassThrough({ encoding: 'utf8' }), { columns: 80, rows: 24 });
  const onQuit = vi.fn<() => void>();
  const screen = new FullScreen(
    input as unknown as NodeJS.ReadStream,
    output as unknown as NodeJS.WriteStream,
    onQuit,
  );
  screen.show(({ columns }) => [`${columns} columns`]);
  output.columns = 40;
  output.emit('resize');
  input.emit('data', Buffer.from('x'));
  input.emit('data', Buffer.from(key));
  screen.close();
  const text = String(output.read());
  expect(text).toMatch(/80 columns.*40 columns/);
  expect(text.endsWith('\u001B[?25h\u001B[?1049l')).toBe(true);
  expect(onQuit).toHaveBeenCalledOnce();
  expect(modes).toEqual([true, false]);
});
