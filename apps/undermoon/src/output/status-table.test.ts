import type { NodeStatus, ProxyStatus } from '@undermoon/admin';
import { parseClusterName, parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { wrap } from './problem-list.ts';
import { formatStatusTable, formatTable, paintCell } from './status-table.ts';

const address = (port: number): NodeAddress => parseNodeAddress(`h:${port}`)!;

function node(port: number, peer: number, shard: number, slots = ''): NodeStatus {
  const role = slots === '' ? 'replica' : 'master';
  return {
    address: address(port),
    role,
    peers: [address(peer)],
    shard,
    slots,
    slotCount: slots === '' ? 0 : 8192,
    migrations: [],
    requiresAuth: false,
    tlsProblem: null,
    hasSaveError: false,
    isFull: false,
    isOutOfSync: false,
    hasDataLoss: false,
    mode: null,
    memoryBytes: null,
    maxMemoryBytes: null,
    keyCount: null,
    lagMs: null,
    replication: { role, masterAddress: address(peer), isLinkUp: true },
  };
}

function proxy(port: number, nodes: readonly NodeStatus[]): ProxyStatus {
  return {
    address: address(port),
    host: 'h',
    zone: null,
    version: '0.1.0',
    clientCount: null,
    replicaAddress: null,
    isReplicaAddressUp: null,
    cluster: parseClusterName('demo'),
    desiredEpoch: 5,
    epoch: 5,
    coveredSlots: 16_384,
    coordinatorSeenMs: 200,
    requiresAuth: false,
    tlsProblem: null,
    certificateExpiresAt: null,
    isFailed: false,
    isReported: false,
    isDrained: false,
    nodes,
    progress: [],
  };
}

const MASTER = node(11, 22, 1, '0-8191');
const REPLICA = node(12, 21, 2);
const FIRST = proxy(1, [MASTER, REPLICA]);
const SECOND = proxy(2, [node(21, 12, 2, '8192-16383'), node(22, 11, 1)]);

function getCells(proxies: readonly ProxyStatus[]): string[][] {
  const text = formatStatusTable({ proxies }, { hasColor: false });
  return text.split('\n').map((line) => line.split(/ {2,}/));
}

it('has a row for each Redis server, and colors only on request', () => {
  expect(getCells([FIRST, SECOND])).toEqual([
    ['PROXY', 'CLUSTER', 'EPOCH', 'HEALTH', 'REDIS', 'SHARD', 'ROLE', 'SLOTS'],
    ['h:1', 'demo', '5', 'ok', 'h:11', '1', 'master', '0-8191'],
    ['', 'h:12', '2', 'replica'],
    ['h:2', 'demo', '5', 'ok', 'h:21', '2', 'master', '8192-16383'],
    ['', 'h:22', '1', 'replica'],
  ]);
  expect(formatStatusTable({ proxies: [FIRST] }, { hasColor: true })).toContain(
    '\u001B[32mok\u001B[39m',
  );
});

it('shows replica addresses and migrating slots', () => {
  const migrations = [
    { slots: '0-99', slotCount: 100, direction: 'to', node: address(31) },
  ] as const;
  const source = {
    ...FIRST,
    replicaAddress: address(91),
    nodes: [{ ...MASTER, migrations }, REPLICA],
  };
  expect(getCells([source, SECOND]).slice(0, 4)).toEqual([
    ['PROXY', 'REPLICAS AT', 'CLUSTER', 'EPOCH', 'HEALTH', 'REDIS', 'SHARD', 'ROLE', 'SLOTS'],
    ['h:1', 'h:91', 'demo', '5', 'ok', 'h:11', '1', 'master', '0-8191 (0-99 to h:31)'],
    ['', 'h:12', '2', 'replica'],
    ['h:2', '-', 'demo', '5', 'ok', 'h:21', '2', 'master', '8192-16383'],
  ]);
});

it('shows names as text, and keeps its own colors and lines', () => {
  const painted = paintCell('a\nb', 'bad', { hasColor: true });
  const rows = [
    ['~\u001B[31mred*', 'one\ntwo\t'],
    [painted, ['first', 'second\r']],
  ];
  expect(formatTable(['NAME', 'ZONE'], rows).split('\n')).toEqual([
    'NAME        ZONE',
    '~\uFFFD[31mred*  one\uFFFDtwo\uFFFD',
    '\u001B[31ma\uFFFDb\u001B[39m         first',
    '            second\uFFFD',
  ]);
  expect(wrap('', 'zone "one\n\u001B[31mtwo"', 80)).toEqual(['zone "one\uFFFD\uFFFD[31mtwo"']);
});
