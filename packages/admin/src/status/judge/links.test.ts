import type { ClockOffset } from '@undermoon/broker-api/client';
import { toLinkTarget, type LinkReport, type LinkSource } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { install } from '../../../test/three-hosts.ts';
import { findMargin } from './margin.ts';
import { findProblems } from './problems.ts';
import type { Snapshot } from '../snapshot.ts';

const SAFE = 'any one host can fail without an outage';
const [A, B, SPARE] = ['10.0.0.1:6001', '10.0.0.2:6001', '10.0.0.3:6001'];
const getServer = (proxy: number, role: string): string =>
  install().proxies[proxy - 1]!.nodes.find((node) => node.role === role)!.address;

/** The source, and the port and the name of the target. */
type Cut = readonly [string, 'control' | 'cluster' | 'redis' | 'broker' | 'etcd', string];

function toReport([source, port, name]: Cut): LinkReport {
  const kind = (/^[a-z]+/.exec(source)?.[0] ?? 'proxy') as LinkSource['kind'];
  const target = port === 'etcd' ? { port, name, address: name } : toLinkTarget(port, name);
  const error = { kind: 'timeout', message: 'timed out' } as const;
  return { kind, name: source, links: [{ ...target, error, failingForMs: 3000 }] };
}

function cut(
  cuts: readonly Cut[],
  base = install(),
  clocks: ClockOffset[] = [],
  uptimeMs = 60_000,
): Snapshot {
  const links = { reports: cuts.map(toReport), clocks };
  const proxies = base.proxies.map((proxy) => ({
    ...proxy,
    report: { ...proxy.report!, uptimeMs },
  }));
  return { ...base, proxies, controlPlane: { ...base.controlPlane!, links } };
}

it('blames a port that several hosts cannot reach, in one problem', () => {
  const snapshot = cut([
    [A, 'cluster', B],
    [SPARE, 'cluster', B],
  ]);
  expect(findProblems(snapshot)).toMatchObject([
    {
      code: 'LINK_DOWN',
      subject: B,
      hosts: ['host-2'],
      message: `proxy ${A} and proxy ${SPARE} cannot reach the cluster port of proxy ${B}: timed out. The cause is probably on host host-2`,
      fix: expect.stringContaining('from host-1 and host-3 to TCP port 6001 on host-2') as string,
    },
  ]);
});

it('blames a host that cannot reach several others', () => {
  const snapshot = cut([
    [SPARE, 'control', A],
    ['coordinator3', 'control', B],
  ]);
  expect(findProblems(snapshot)).toMatchObject([{ subject: 'host-3', hosts: ['host-3'] }]);
});

it('leaves out the links from and to a host that is down', () => {
  const down = { isUp: false };
  const base = install({ proxy3: { epoch: null }, broker3: down, coordinator3: down });
  const snapshot = cut(
    [
      [A, 'control', SPARE],
      [A, 'redis', getServer(3, 'master')],
      ['coordinator1', 'broker', 'broker3'],
      ['coordinator3', 'control', A],
    ],
    base,
  );
  expect(findProblems(snapshot)).toEqual(findProblems(base));
  expect(findMargin(snapshot)).toEqual(findMargin(base));
});

it('leaves out the failures from before a restart', () => {
  expect(findProblems(cut([[A, 'control', B]], install(), [], 1000))).toEqual([]);
});

it('tells why a replica does not get in sync', () => {
  const nodes = install().proxies[1]!.nodes.map((node) => ({ ...node, isOutOfSync: true }));
  const problems = findProblems(cut([[B, 'control', A]], install({ proxy2: { nodes } })));
  expect(problems.find(({ code }) => code === 'REPLICA_OUT_OF_SYNC')).toMatchObject({
    message: expect.stringContaining(
      `proxy ${B} cannot reach the control port of proxy ${A} (10.0.0.1:16001)`,
    ) as string,
    remediation: null,
    fix: expect.stringContaining('TCP port 16001 on host-1') as string,
  });
});

it.each<[string, Cut[], string[]]>([
  ['clients cannot reach a replica', [[A, 'cluster', B]], ['host-1']],
  ['clients cannot reach the spare', [[A, 'cluster', SPARE]], ['host-1', 'host-2']],
  ['a broker cannot reach a replica', [['broker3', 'control', B]], ['host-1']],
  ['only the lost broker cannot reach a replica', [['broker1', 'control', B]], []],
  ['one coordinator cannot reach a replica', [['coordinator3', 'control', B]], []],
  [
    'no surviving coordinator can',
    [
      ['coordinator2', 'control', B],
      ['coordinator3', 'control', B],
    ],
    ['host-1'],
  ],
  ['a broker cannot reach another', [['broker1', 'broker', 'broker2']], ['host-3']],
  [
    'a host is cut off, and its members are not marked as down yet',
    [
      ['broker1', 'etcd', 'etcd3'],
      ['coordinator2', 'broker', 'broker3'],
    ],
    ['host-1', 'host-2'],
  ],
  [
    'a broker reaches only its own etcd member',
    [
      ['broker1', 'etcd', 'etcd2'],
      ['broker1', 'etcd', 'etcd3'],
    ],
    [],
  ],
  [
    'a broker reaches only another etcd member',
    [
      ['broker1', 'etcd', 'etcd1'],
      ['broker1', 'etcd', 'etcd2'],
    ],
    ['host-3'],
  ],
  [
    'two coordinators reach only the third broker',
    ['coordinator1', 'coordinator2'].flatMap((name): Cut[] => [
      [name, 'broker', 'broker1'],
      [name, 'broker', 'broker2'],
    ]),
    ['host-3'],
  ],
])('finds the hosts that must not fail if %s', (_, cuts, hosts) => {
  const margin = findMargin(cut(cuts))!;
  const critical = margin.components.flatMap(({ kind, criticalHosts }) =>
    kind === 'spare' ? [] : criticalHosts,
  );
  expect(critical).toEqual(hosts);
  expect(margin.summary.includes(SAFE)).toBe(hosts.length === 0);
});

it('does not count a spare whose Redis port is blocked', () => {
  expect(findMargin(cut([[A, 'redis', getServer(3, 'master')]]))?.summary).toBe(
    `${SAFE}. No spare could replace host-1 or host-2`,
  );
});

it.each([
  [3_600_000, '1 h ahead of', 'losing host-1 could expire keys 1 h early'],
  [-3_600_000, '1 h behind', 'losing host-2 could expire keys 1 h early'],
  [5000, '5 s ahead of', SAFE],
])('warns about a clock that is off by %d ms', (offsetMs, offset, summary) => {
  const servers = ['master', 'replica'].map((role) => getServer(2, role));
  const snapshot = cut(
    [],
    install(),
    servers.map((name) => ({ kind: 'redis', name, offsetMs })),
  );
  expect(findProblems(snapshot)).toMatchObject([
    {
      code: 'CLOCK_SKEW',
      subject: 'host-2',
      message: expect.stringContaining(`is ${offset} the others: keys with a TTL`) as string,
    },
  ]);
  expect(findMargin(snapshot)?.summary).toContain(summary);
});

it('names the link from a proxy to a free server that is running', () => {
  const base = install();
  const spare = base.proxies[2]!;
  const node = { ...spare.nodes[0]!, isCutOff: true as const };
  const servers = [
    { ...base.proxies[0]!.report!.servers[0]!, address: node.address, downForMs: 5000 },
  ];
  const proxies = base.proxies.with(2, {
    ...spare,
    nodes: [node],
    report: { ...spare.report!, servers },
  });
  expect(findProblems(cut([[SPARE, 'redis', node.address]], { ...base, proxies }))).toContainEqual(
    expect.objectContaining({ code: 'LINK_DOWN', subject: node.address }),
  );
});

it('names the link from a proxy to its own replica, if that is running', () => {
  const base = install();
  const first = base.proxies[0]!;
  const nodes = first.nodes.map((node) => ({ ...node, isCutOff: true as const }));
  const servers = first.report!.servers.map((server) => ({ ...server, downForMs: 5000 }));
  const proxies = base.proxies.with(0, { ...first, nodes, report: { ...first.report!, servers } });
  const replica = getServer(1, 'replica');
  expect(findProblems(cut([[A, 'redis', replica]], { ...base, proxies }))).toContainEqual(
    expect.objectContaining({ code: 'LINK_DOWN', subject: replica }),
  );
});

it('names the control port of a failed proxy that does not reply', () => {
  const problems = findProblems(install({ proxy3: { isFailed: true, epoch: null } }));
  expect(problems.find(({ code }) => code === 'PROXY_FAILED')?.message).toContain('10.0.0.3:16001');
});

it('does not tell to start a failed proxy that replies on its cluster port', () => {
  const proxy3 = { isFailed: true, epoch: null, isClusterPortUp: true } as const;
  expect(
    findProblems(install({ proxy3 })).find(({ code }) => code === 'PROXY_FAILED'),
  ).toMatchObject({
    message: expect.stringContaining('it is running, but its control port') as string,
    fix: 'Allow connections to TCP port 16001 on host-3 from the other hosts',
  });
});

it.each([
  [2, 'replica', 'losing host-1 could stop writes, because the disk of host-2 is full'],
  [3, 'master', SAFE],
])('warns about a full disk on host %d', (host, role, summary) => {
  const base = install();
  const links = { reports: [], clocks: [], fullDisks: [getServer(host, role)] };
  const snapshot = { ...base, controlPlane: { ...base.controlPlane!, links } };
  expect(findProblems(snapshot)).toMatchObject([{ code: 'DISK_FULL', hosts: [`host-${host}`] }]);
  expect(findMargin(snapshot)?.summary).toContain(summary);
});

it('counts a host that reaches no other as cut off, and not those others', () => {
  const cuts = [2, 3].flatMap((host): Cut[] => [
    ['broker1', 'etcd', `etcd${host}`],
    ['coordinator1', 'broker', `broker${host}`],
  ]);
  const margin = findMargin(cut(cuts))!;
  expect(margin.components).toContainEqual(expect.objectContaining({ kind: 'etcd', up: 2 }));
  expect(margin.summary).not.toContain(SAFE);
});
