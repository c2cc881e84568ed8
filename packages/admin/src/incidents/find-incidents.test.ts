import type { TimelineEvent } from '@undermoon/broker-api/client';
import { expect, it } from 'vitest';

import { findIncidents } from './find-incidents.ts';

type Details = Partial<NonNullable<TimelineEvent['problem']>> &
  Partial<Pick<TimelineEvent, 'severity' | 'cluster'>> & { readonly endsAs?: string };

const HOUR = 3600;

/** Times are in seconds. A host `a` has the proxy `a:1` and the server `a:2`. */
function at(seconds: number, kind: string, fields: Partial<TimelineEvent> = {}): TimelineEvent {
  const time = seconds * 1000;
  const host = (fields.proxy ?? fields.server)?.split(':')[0];
  const common = { message: `${kind}.`, cluster: 'demo', proxy: null, actor: null, epoch: 0 };
  return { id: time, time, kind, severity: 'warning', host, ...common, ...fields };
}

function during(
  from: number,
  to: number | null,
  code: string,
  subject: string,
  details: Details = {},
): TimelineEvent[] {
  const { severity = 'warning', cluster = 'demo', endsAs = 'problem-ended', ...rest } = details;
  const [host = '', port] = subject.split(':');
  const place = port === undefined ? {} : { hosts: [host], proxy: `${host}:1` };
  const problem = { code, subject, startedAt: from * 1000, durationMs: null, ...place, ...rest };
  const message = `Since then: ${subject} has ${code}.`;
  const start = at(from + 2, 'problem-started', { severity, cluster, message, problem });
  if (to === null) return [start];
  const ended = { ...problem, durationMs: (to - from) * 1000 };
  return [start, at(to + 5, endsAs, { severity: 'info', cluster, message, problem: ended })];
}

function unavailable(
  from: number,
  to: number | null,
  shard: number,
  access: 'all' | 'writes' = 'all',
) {
  return during(from, to, 'SHARD_UNAVAILABLE', 'demo', {
    severity: 'critical',
    shards: [shard],
    access,
  });
}

function killHost(time: number, host: string, shard: number): TimelineEvent[] {
  const proxy = `${host}:1`;
  const down = { severity: 'critical', shards: [shard], endsAs: 'problem-changed' } as const;
  return [
    ...during(time, time + 12, 'PROXY_UNREACHABLE', proxy, down),
    ...unavailable(time, time + 12, shard),
    ...during(time + 1, time + 12, 'REPLICA_OUT_OF_SYNC', `r${host}:2`, { shards: [shard] }),
    at(time + 12, 'proxy-down', { proxy }),
    at(time + 12, 'failover', { proxy, shard, master: `${host}:2`, replica: `r${host}:2` }),
    at(time + 12, 'proxy-failed', { proxy }),
    at(time + 12, 'proxy-replaced', { proxy, replacement: `s${host}:1` }),
    at(time + 15, 'replica-in-sync', { proxy: `s${host}:1`, shard }),
    ...during(time + 12, null, 'PROXY_FAILED', proxy, { cluster: null }),
  ];
}

function toTimeline(parts: readonly (TimelineEvent | TimelineEvent[])[]): TimelineEvent[] {
  return parts
    .flat()
    .toSorted((a, b) => a.time - b.time)
    .map((event, id) => ({ ...event, id }));
}

function tell(...parts: (TimelineEvent | TimelineEvent[])[]): string[] {
  return findIncidents(toTimeline(parts)).map(({ state, summary }) => `${state}: ${summary}`);
}

const DEAD_HOST =
  'Host a failed (proxy a:1). Shard 1 of demo could not be read or written for 12 s. Failed over shard 1 to ra:2; brought in the spare proxy sa:1';

it('folds everything that follows from a dead host into one incident, which ends with the effect', () => {
  const errors = {
    code: 'COMMANDS_FAILED',
    subject: 'demo',
    startedAt: 1000,
    durationMs: 11_000,
    count: 70,
  };
  const events = toTimeline([
    killHost(0, 'a', 1),
    at(17, 'commands-failed', { problem: errors }),
    during(13, HOUR, 'RECENT_DATA_LOSS', 'demo'),
  ]);
  expect(findIncidents(events)).toMatchObject([
    {
      state: 'mitigated',
      startedAt: 0,
      endedAt: 12_000,
      hosts: ['a'],
      effect: { outages: [{ shard: 1, access: 'all', durationMs: 12_000 }], failedCommands: 70 },
      events,
    },
  ]);
});

it('tells the shard that failed over from the one that lost its replica', () => {
  const [summary] = tell(
    killHost(0, 'a', 1),
    at(12, 'replica-out-of-sync', { proxy: 'a:1', shard: 2 }),
  );
  expect(summary).toContain('Failed over shard 1 to ra:2; shard 2 lost a replica;');
});

it('blames both ends of a broken link only until its target is found to be down', () => {
  const link = during(4, 12, 'LINK_DOWN', 'a:7799', { cluster: null, hosts: ['a', 'b'] });
  const down = during(12, null, 'BROKER_DOWN', 'a:7799', { cluster: null });
  expect(findIncidents(toTimeline([link]))).toMatchObject([{ hosts: ['a', 'b'] }]);
  expect(findIncidents(toTimeline([link, down]))).toMatchObject([{ hosts: ['a'] }]);
});

it('is resolved only once the host is back, although clients were served long before', () => {
  const dead = killHost(0, 'a', 1);
  const end = during(12, HOUR, 'PROXY_FAILED', 'a:1', { cluster: null, isRemoved: false }).slice(1);
  const back = at(HOUR, 'proxy-recovered', { proxy: 'a:1' });
  expect(findIncidents(toTimeline([dead]))).toMatchObject([{ resolvedAt: null }]);
  expect(findIncidents(toTimeline([dead, end, back]))).toMatchObject([
    { state: 'resolved', endedAt: 12_000, resolvedAt: HOUR * 1000 },
  ]);
});

it('says that a host came back only if it did', () => {
  const end = (isRemoved: boolean) =>
    during(12, HOUR, 'PROXY_FAILED', 'a:1', { cluster: null, isRemoved }).slice(1);
  const dead = killHost(0, 'a', 1);
  expect(tell(dead)).toEqual([`mitigated: ${DEAD_HOST}; host a is still out of service.`]);
  expect(tell(dead, end(false), at(HOUR, 'proxy-recovered', { proxy: 'a:1' }))).toEqual([
    `resolved: ${DEAD_HOST}; host a came back after 1 h.`,
  ]);
  expect(
    tell(dead, end(true), at(HOUR, 'proxy-removed', { proxy: 'a:1', actor: 'token:al' })),
  ).toEqual([`resolved: ${DEAD_HOST}; host a was removed after 1 h (by token:al).`]);
});

it('tells one host with several components as one incident, and two hosts as two', () => {
  const member = { cluster: null, hosts: ['a'] };
  const events = toTimeline([
    killHost(0, 'a', 1),
    during(1, 9, 'BROKER_UNREACHABLE', 'broker', { cluster: null, severity: 'critical' }),
    during(2, null, 'PROXY_UNREACHABLE', 'a:5', { proxy: 'a:5' }),
    during(20, null, 'BROKER_DOWN', 'b1', member),
    during(35, null, 'COORDINATOR_DOWN', 'c1', member),
    killHost(3, 'b', 2),
  ]);
  const incidents = findIncidents(events);
  expect(incidents).toMatchObject([
    {
      title: 'Host a failed (proxy a:1, proxy a:5, broker b1 and 1 more)',
      effect: { outages: [{ shard: 1 }] },
    },
    { title: 'Host b failed (proxy b:1)', effect: { outages: [{ shard: 2 }] } },
  ]);
  expect(incidents.flatMap((each) => each.events)).toHaveLength(events.length);
});

it('calls a drained host failed only if it is taken out of service', () => {
  const proxy = 'a:1';
  const reboot = [at(0, 'proxy-drained', { proxy }), ...during(5, 90, 'PROXY_UNREACHABLE', proxy)];
  expect(tell(reboot).join()).toContain('Host a went down during maintenance');
  expect(tell(reboot, at(60, 'proxy-failed', { proxy })).join()).toContain('Host a failed');
  expect(tell(reboot, at(1, 'proxy-undrained', { proxy })).join()).toContain('Host a failed');
});

it('does not blame a host that has long been dead for what happens later', () => {
  const [, ...later] = tell(
    killHost(0, 'a', 1),
    unavailable(HOUR, null, 1, 'writes'),
    at(2 * HOUR, 'server-added', { server: 'x:2', shard: 2 }),
  );
  expect(later).toEqual([
    'ongoing: Demo has SHARD_UNAVAILABLE. Shard 1 of demo cannot be written. The problem continues.',
  ]);
});

it('keeps an unrelated fault at the same time apart, and names what ended it', () => {
  const [, ...others] = tell(
    killHost(0, 'a', 1),
    during(2, 60, 'MEMORY_FULL', 'b:2', { severity: 'critical', shards: [2] }),
    unavailable(3, 60, 2, 'writes'),
    at(59, 'config-changed', { actor: 'token:al', message: 'The limit was raised.' }),
  );
  expect(others).toEqual([
    'resolved: Host b: b:2 has MEMORY_FULL. Shard 2 of demo could not be written for 58 s. The limit was raised (by token:al); the problem ended after 58 s.',
  ]);
});

it('leaves out what was over before the cause began, and prefers a cause that lasts', () => {
  const events = toTimeline([
    during(0, 12, 'REPLICA_UNREACHABLE', 'ra:2', { shards: [1] }),
    during(5, 15, 'REPLICA_OUT_OF_SYNC', 'a:3', { shards: [2] }),
    killHost(20, 'a', 1),
  ]);
  expect(findIncidents(events).at(-1)).toMatchObject({
    startedAt: 20_000,
    events: { length: killHost(20, 'a', 1).length },
  });
});

it('counts a stuck transaction as an effect on clients', () => {
  expect(tell(during(0, 11, 'TRANSACTION_STUCK', 'a:2', { shards: [1] }))).toEqual([
    expect.stringContaining('Commands on locked keys had to wait.'),
  ]);
});

it('starts a new incident when a host with an old problem dies', () => {
  const old = during(0, HOUR, 'MEMORY_HIGH', 'a:2', { shards: [1], endsAs: 'problem-changed' });
  expect(tell(old, killHost(HOUR, 'a', 1))).toEqual([
    'resolved: Host a: a:2 has MEMORY_HIGH. No effect on clients. Another problem followed after 1 h.',
    `mitigated: ${DEAD_HOST}; host a is still out of service.`,
  ]);
});

it.each<[string, number, string, Details]>([
  ['REPLICA_LAGGING', -21, 'ra:2', { shards: [1] }],
  ['LATENCY_HIGH', -21, 'demo', {}],
  ['ERROR_RATE_HIGH', -21, 'a:1', {}],
  ['BACKUP_STALE', -21, 'demo', {}],
  ['MEMORY_HIGH', -21, 'a:2', { shards: [1] }],
  ['MEMORY_HIGH', 5, 'a:2', { shards: [1] }],
  ['DISK_FULL', -21, 'a', { cluster: null, hosts: ['a'] }],
  ['CLOCK_SKEW', 5, 'a', { cluster: null, hosts: ['a'] }],
  ['BROKER_LOGIN_FAILED', -21, 'broker', { cluster: null }],
  ['BACKUP_DAMAGED', 5, 'demo', {}],
])('leaves %s at %i s out of the failure of a host', (code, offset, subject, details) => {
  const member = during(100, null, 'BROKER_DOWN', 'b1', { cluster: null, hosts: ['a'] });
  const failure = [...killHost(100, 'a', 1), ...member];
  const warning = during(100 + offset, 110, code, subject, details);
  const incident = findIncidents(toTimeline([warning, failure])).find(
    ({ severity }) => severity === 'critical',
  );
  expect(incident).toMatchObject({ startedAt: 100_000, events: { length: failure.length } });
});

it.each(['REPLICA_LAGGING', 'MEMORY_HIGH'])(
  'does not date an outage from an earlier %s',
  (code) => {
    const events = toTimeline([
      during(0, 40, code, 'a:2', { shards: [1] }),
      unavailable(21, 30, 1),
    ]);
    expect(findIncidents(events)).toMatchObject([{ startedAt: 0 }, { startedAt: 21_000 }]);
  },
);

it.each([
  ['REPLICA_LAGGING', 5, 'REPLICA_UNREACHABLE'],
  ['REPLICA_LAGGING', 21, 'LINK_DOWN'],
  ['REPLICA_LAGGING', 21, 'REPLICA_OUT_OF_SYNC'],
  ['SERVER_BUSY', 21, 'REPLICA_UNREACHABLE'],
])('takes %s for an early sign if %i s later %s follows', (sign, time, code) => {
  const events = toTimeline([
    during(0, 40, sign, 'a:2', { shards: [1] }),
    during(time, 40, code, 'a:2', { shards: [1] }),
  ]);
  expect(findIncidents(events)).toMatchObject([{ startedAt: 0, events }]);
});

it('tells memory that fills up and the outage that follows as one incident', () => {
  const events = toTimeline([
    during(0, 21, 'MEMORY_HIGH', 'a:2', { shards: [1], endsAs: 'problem-changed' }),
    during(21, 40, 'MEMORY_FULL', 'a:2', { severity: 'critical', shards: [1] }),
    unavailable(23, 40, 1, 'writes'),
  ]);
  expect(findIncidents(events)).toMatchObject([{ events }]);
});

it('infers an outage from a failover that no probe noticed, unless it was planned', () => {
  const failover = { proxy: 'a:1', shard: 1, master: 'a:2', replica: 'b:2', durability: 'async' };
  expect(tell(at(0, 'proxy-down', { proxy: 'a:1' }), at(2, 'failover', failover))).toEqual([
    'resolved: Master a:2 on host a failed. Shard 1 of demo could not be read or written for at least 2 s; the last writes may have been lost (durability async). Failed over shard 1 to b:2.',
  ]);
  expect(tell(at(2, 'failover', { ...failover, actor: 'token:al' }))).toEqual([
    'resolved: Proxy a:1 on host a was failed over by token:al. No effect on clients. Failed over shard 1 to b:2.',
  ]);
});

it('ends an incident without an effect when the server is replaced', () => {
  const down = during(0, null, 'REPLICA_UNREACHABLE', 'a:2', { shards: [1] });
  expect(tell(down)).toEqual([
    'ongoing: Redis server a:2 on host a failed. No effect on clients. Redis server a:2 is still down.',
  ]);
  const repair = [
    at(90, 'server-removed', { server: 'a:2', shard: 1 }),
    at(90, 'server-added', { server: 'c:2', shard: 1 }),
  ];
  expect(findIncidents(toTimeline([down, repair]))).toMatchObject([
    {
      state: 'mitigated',
      endedAt: 90_000,
      resolution: 'started a new replica on c:2; Redis server a:2 is still down',
    },
  ]);
});

it('does not call a lost replica harmless while its shard is unavailable', () => {
  const master = during(5, null, 'PROXY_UNREACHABLE', 'a:1', { severity: 'critical', shards: [1] });
  const tellWithReplicaOf = (shard: number) =>
    tell(
      during(0, null, 'REPLICA_UNREACHABLE', 'b:2', { shards: [shard] }),
      master,
      unavailable(5, null, 1),
    );
  expect(tellWithReplicaOf(1)).toEqual([
    expect.stringContaining('b:2 on host b failed. This overlaps with an outage of the same shard'),
    expect.stringContaining('Shard 1 of demo cannot be read or written'),
  ]);
  expect(tellWithReplicaOf(2)[0]).toContain('b:2 on host b failed. No effect on clients');
});

it('dates an outage from the first failed command, which precedes the probes', () => {
  const problem = {
    code: 'COMMANDS_FAILED',
    subject: 'demo',
    startedAt: 0,
    durationMs: 30_000,
    count: 9,
  };
  expect(tell(unavailable(11, 30, 1), at(36, 'commands-failed', { problem }))).toEqual([
    expect.stringContaining('for 30 s; at least 9 commands failed. The problem ended after 30 s'),
  ]);
});

it('does not date an outage from the shard with the same ID in another cluster', () => {
  const details = { severity: 'critical', shards: [1] } as const;
  const other = during(0, 35, 'MEMORY_FULL', 'a:3', { ...details, cluster: 'other' });
  const own = during(8, 35, 'MEMORY_FULL', 'a:2', details);
  expect(tell(other, own, unavailable(31, 35, 1, 'writes'))).toEqual([
    expect.stringContaining('could not be written for 27 s'),
  ]);
});

it('dates an outage from the state of the master, although the broker restarted', () => {
  const full = during(0, 35, 'MEMORY_FULL', 'a:2', { severity: 'critical', shards: [1] });
  expect(tell(full, unavailable(31, 35, 1, 'writes'))).toEqual([
    expect.stringContaining('could not be written for 35 s'),
  ]);
});

it.each([
  [3, 15],
  [60, 12],
])('with a proxy that sees slots down %i s longer, counts %i s', (extra, seconds) => {
  const durationMs = (12 + extra) * 1000;
  const problem = { code: 'SLOTS_DOWN', subject: 'demo', startedAt: 0, durationMs };
  expect(tell(killHost(0, 'a', 1), at(14 + extra, 'outage', { problem }))).toEqual([
    expect.stringContaining(`could not be read or written for ${seconds} s`),
  ]);
});

it('folds in a switchover that precedes the problem of a closed port', () => {
  const events = toTimeline([
    at(0, 'proxy-unusable', { proxy: 'a:1' }),
    at(0, 'proxy-evacuated', { proxy: 'a:1' }),
    during(4, 30, 'PROXY_UNUSABLE', 'a:1'),
  ]);
  expect(findIncidents(events)).toMatchObject([
    {
      events,
      resolution: "the proxy's masters switched over to replicas; the problem ended after 26 s",
    },
  ]);
});

it('folds in the replicas of a flapping host, however late they catch up', () => {
  const events = toTimeline([
    during(0, 200, 'PROXY_FAILED', 'a:1'),
    at(50, 'replica-out-of-sync', { proxy: 'a:1', shard: 1 }),
    at(60, 'replica-in-sync', { proxy: 'a:1', shard: 1 }),
  ]);
  expect(findIncidents(events)).toMatchObject([{ events }]);
});

it('forms no incident from planned changes or advice on the setup', () => {
  const planned = ['proxy-drained', 'server-added', 'replica-out-of-sync', 'replica-in-sync'].map(
    (kind, time) => at(time, kind, { proxy: 'a:1', shard: 1 }),
  );
  expect(
    tell(planned, during(0, null, 'BROKERS_ON_ONE_HOST', 'broker', { cluster: null })),
  ).toEqual([]);
});

it.each([
  ['MASTER_NOT_SERVING', 'warning'],
  ['MASTER_UNREACHABLE', 'critical'],
  ['NO_COORDINATOR', 'critical'],
])('rates a critical %s that no client has noticed as %s', (code, severity) => {
  expect(findIncidents(during(0, 2, code, 'a:2', { severity: 'critical' }))).toMatchObject([
    { severity },
  ]);
});

it('makes no incident of the expected report that a drained proxy is down', () => {
  expect(tell(at(0, 'proxy-down', { proxy: 'a:1', severity: 'info' }))).toEqual([]);
});
