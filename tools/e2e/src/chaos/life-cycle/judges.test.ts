import { describe, expect, it } from 'vitest';
import {
  countActivity,
  type HostReport,
  judgeCalm,
  judgeConvergence,
  judgeIsolation,
  judgeTruth,
  type Layout,
  type Observation,
  type ShardLayout,
  type Step,
} from './judges.ts';

const SHOP: ShardLayout = {
  cluster: 'shop',
  id: 1,
  master: 'a:1',
  servers: ['a:1', 'b:1'],
  inSync: ['b:1'],
  isChanging: false,
};
const BLOG: ShardLayout = {
  ...SHOP,
  cluster: 'blog',
  master: 'c:1',
  servers: ['c:1', 'd:1'],
  inSync: ['d:1'],
};
const LAYOUT: Layout = {
  hosts: Object.entries({ a: 'shop', b: 'shop', c: 'blog', d: 'blog', spare: null }).map(
    ([host, cluster]) => ({
      host,
      cluster,
      servers: [`${host}:1`],
      hasReplicaPort: true,
      state: 'ok',
    }),
  ),
  shards: [SHOP, BLOG],
};

const withShop = (change: Partial<ShardLayout>): Layout => ({
  ...LAYOUT,
  shards: [{ ...SHOP, ...change }, BLOG],
});
const withSpare = (change: Partial<Layout['hosts'][number]>): Layout => ({
  ...LAYOUT,
  hosts: LAYOUT.hosts.map((host) => (host.cluster === null ? { ...host, ...change } : host)),
});

describe('convergence', () => {
  const judge = (layout: Layout): string[] =>
    judgeConvergence(
      layout,
      LAYOUT.hosts.flatMap(({ servers }) => servers),
      new Map([['shop', { shards: 1, replicas: 1 }]]),
    );

  it('accepts a complete pool', () => expect(judge(LAYOUT)).toEqual([]));

  it.each([
    ['spare:1 is no longer registered', withSpare({ servers: [] })],
    ['spare is failed', withSpare({ state: 'failed' })],
    ['the replica port of spare', withSpare({ hasReplicaPort: false })],
    ['0 of 1 shards', { ...LAYOUT, shards: [BLOG] }],
    ['1 of 1 replicas, 0 in sync', withShop({ inSync: [] })],
    ['2 of 1 replicas', withShop({ servers: ['a:1', 'b:1', 'spare:1'] })],
    ['still changing', withShop({ isChanging: true })],
  ])('reports "%s"', (text, layout) =>
    expect(judge(layout)).toEqual([expect.stringContaining(text)]),
  );
});

describe('isolation', () => {
  it('reports a client that has reached another cluster', () => {
    const client = { name: 'client', cluster: 'shop', reached: ['shop', 'blog'] };
    expect(judgeIsolation(LAYOUT, [client], new Map())).toEqual([
      'client of shop has data of blog',
    ]);
  });

  it('allows the keys of another cluster only on a free server', () => {
    const stored = new Map(['a:1', 'd:1', 'spare:1'].map((server) => [server, ['shop']]));
    expect(judgeIsolation(LAYOUT, [], stored)).toEqual(['d:1 of blog has data of shop']);
  });
});

const logged = (server: string, promotions: number, fullSyncs: number): Pick<Step, 'activity'> => ({
  activity: new Map([[server, { promotions, fullSyncs }]]),
});

describe('calm', () => {
  const event = { kind: 'failure', cluster: 'shop', shard: 0 } as const;
  const failure: Step = {
    event,
    target: 'a',
    before: LAYOUT,
    after: LAYOUT,
    activity: new Map(),
    sentinelChanges: [],
  };
  const after = withShop({ master: 'b:1', servers: ['b:1', 'spare:1'] });
  const scaling = { event: { kind: 'replicas', cluster: 'blog', count: 2 }, target: null } as const;

  it.each<[string, Partial<Step>]>([
    ['a failover', logged('b:1', 1, 0)],
    ['the return of the master', logged('a:1', 1, 1)],
    ['the sync of a replacement', { after, ...logged('spare:1', 0, 1) }],
    ['a new Sentinel answer', { sentinelChanges: [{ cluster: 'shop', from: 'a', to: 'b' }] }],
  ])('accepts %s', (_, change) => expect(judgeCalm({ ...failure, ...change })).toEqual([]));

  it.each<[string, Partial<Step>]>([
    [
      'a Sentinel answer that returns',
      { sentinelChanges: [{ cluster: 'shop', from: 'b', to: 'a' }] },
    ],
    ['a second failover', logged('b:1', 2, 0)],
    ['a failover for the loss of a replica', { target: 'b', ...logged('b:1', 1, 0) }],
    ['a failover in the other cluster', logged('d:1', 1, 0)],
    ['a full sync of a server that kept running', logged('b:1', 1, 1)],
    ['a full sync in a drain', { event: { ...event, kind: 'drain' }, ...logged('a:1', 1, 1) }],
    [
      'a replacement while the other cluster scales',
      { ...scaling, after, ...logged('spare:1', 0, 1) },
    ],
    ['a sync that the log does not show', { after, ...logged('spare:1', 0, 0) }],
    ['a promotion that the log does not show', { after, ...logged('b:1', 0, 0) }],
    [
      'a new Sentinel answer in the other cluster',
      { sentinelChanges: [{ cluster: 'blog', from: 'c', to: 'd' }] },
    ],
  ])('reports %s', (_, change) => expect(judgeCalm({ ...failure, ...change })).toHaveLength(1));

  it('reads the logs of Redis and Valkey', () => {
    const log =
      'MASTER MODE enabled\nPRIMARY MODE enabled\nFull resync from master\nFull resync from primary\nFull resync requested by replica';
    expect(countActivity(log)).toEqual({ promotions: 2, fullSyncs: 2 });
  });
});

describe('truth', () => {
  const [master, replica] = [
    { address: 'a:6001', reply: 'shop' },
    { address: 'b:6005', reply: 'shop' },
  ];
  const range = { slots: 16_384, nodes: [master, replica] };
  const host: HostReport = {
    host: 'a',
    isReady: true,
    serves: 'shop',
    table: [range],
    otherTables: {},
    connected: [],
    sentinelAnswer: 'a',
  };
  const healthy: Observation = {
    layout: LAYOUT,
    absent: null,
    hosts: [host],
    problems: [],
    unhealthy: new Map(),
    failingClients: [],
  };
  const withHost = (change: Partial<HostReport>): Partial<Observation> => ({
    hosts: [host, { ...host, host: 'b', ...change }],
  });
  const problem = { subject: 'b:6001', message: 'down', isOutage: false };

  it('accepts a healthy pool', () => expect(judgeTruth(healthy)).toEqual([]));

  it.each<[string, Partial<Observation>]>([
    ['ready port is closed', withHost({ isReady: false })],
    ['ready, but serves no clients', withHost({ host: 'spare', serves: null })],
    ['standalone port does not serve', withHost({ serves: 'blog' })],
    ['Sentinel port names c', withHost({ sentinelAnswer: 'c' })],
    ['has 0 slots', withHost({ table: [] })],
    ['omits a replica', withHost({ table: [{ ...range, nodes: [master] }] })],
    [
      'replies MOVED',
      withHost({ table: [{ ...range, nodes: [master, { ...replica, reply: 'MOVED' }] }] }),
    ],
    ['NODES has 0 slots', withHost({ otherTables: { NODES: [] } })],
    ['wrong role', withHost({ connected: [{ address: 'a:6001', isMaster: false }] })],
    [
      'down, as connected',
      {
        ...withHost({ connected: [{ address: 'spare:6001', isMaster: true }] }),
        absent: 'spare',
        problems: [{ ...problem, subject: 'spare:6001' }],
      },
    ],
    ['a client fails', { failingClients: ['a client fails'] }],
    ['reports an outage', { problems: [{ ...problem, isOutage: true }] }],
    ['does not name spare', { absent: 'spare' }],
    ['calls shop healthy', { absent: 'b', problems: [problem] }],
    ['calls blog unhealthy', { unhealthy: new Map([['blog', 'down']]) }],
  ])('reports "%s"', (text, change) =>
    expect(judgeTruth({ ...healthy, ...change })).toEqual([expect.stringContaining(text)]),
  );
});
