import type { ReportedProblem } from '@undermoon/broker-api/client';
import type { ProbedBackend, RecentCount } from '@undermoon/cluster-meta';
import { parseRanges } from '@undermoon/slots';
import { expect, test } from 'vitest';

import { address, DEMO, healthyCluster } from '../../../test/snapshots.ts';
import { findClientFailures } from './client-traffic.ts';
import { selectVisibleProblems, type Problem } from '../problem.ts';
import { findProblems, needsAttention } from './problems.ts';
import { formatOutage } from '../describe/shard-texts.ts';
import { BROKER_VANTAGE, CONFIRM_MS, ServiceTracker } from './service-tracker.ts';
import { getShardService, type PortProbe } from './service.ts';
import type { ProxyStatus, Snapshot } from '../snapshot.ts';

/** What the probes of some addresses find, instead of a master that serves. */
type Faults = Record<string, Partial<PortProbe>>;

const TIMEOUT = { error: 'no connection within 2000 ms', backends: null };
const ALL_CLOSED = { 'h:1': TIMEOUT, 'h:2': TIMEOUT };
const FIRST: ProbedBackend = {
  slots: [[0, 8191]],
  isPeer: false,
  readError: null,
  writeError: null,
};

function withProxy(index: number, change: object): Snapshot {
  const snapshot = healthyCluster();
  const proxies = snapshot.proxies.map((each, i) => (i === index ? { ...each, ...change } : each));
  return { ...snapshot, proxies };
}

function listMasters({ nodes }: ProxyStatus): ProbedBackend[] {
  return nodes.flatMap(({ slots }) =>
    slots === '' ? [] : { ...FIRST, slots: parseRanges(slots)! },
  );
}

/** Probes once for each of `rounds`, `CONFIRM_MS` apart. */
function measure(
  rounds: readonly Faults[],
  { snapshot = healthyCluster(), broker = null as readonly ReportedProblem[] | null } = {},
): Snapshot {
  const tracker = new ServiceTracker('this machine');
  let service = tracker.evaluate(snapshot.proxies, 0);
  for (const [round, faults] of rounds.entries()) {
    const time = round * CONFIRM_MS;
    for (const { proxy, ports } of tracker.listDue(time, 0)) {
      const backends = listMasters(snapshot.proxies.find((each) => each.address === proxy)!);
      const results = ports.map((port) => ({
        ...port,
        error: null,
        backends,
        ...faults[port.address],
      }));
      tracker.record(proxy, time, results);
    }
    tracker.recordBroker(time, broker);
    service = tracker.evaluate(snapshot.proxies, time, findClientFailures);
  }
  return { ...snapshot, service };
}

function listStates({ service }: Snapshot): string[] {
  return [1, 2].map((id) => {
    const { reads, writes } = getShardService(service?.clusters[0], id);
    return `${reads} ${writes}`;
  });
}

function listEffects(snapshot: Snapshot): Problem[] {
  return findProblems(snapshot).filter(({ code }) => /^(?:SHARD_UNAV|CLIENT_PORTS)/.test(code));
}

test('names a closed port although nothing else is wrong, once that has lasted', () => {
  const closed = { 'h:1': TIMEOUT };
  expect(listStates(measure([closed]))).toEqual(['unknown unknown', 'ok ok']);
  expect(needsAttention(measure([closed, {}, closed]))).toBe(false);
  const snapshot = measure([{}, closed, closed]);
  expect(listStates(snapshot)).toEqual(['failing failing', 'ok ok']);
  expect(needsAttention(snapshot)).toBe(true);
  expect(findProblems(snapshot)[0]).toMatchObject({
    message:
      'reads and writes fail in shard 1 of cluster demo at the cluster port h:1: no connection within 2000 ms (seen by this machine since 00:00:03 UTC). The cause is unknown',
    shards: [1],
    causes: [],
  });
});

test('finds the cause for a standalone port whose proxy cannot report it', () => {
  const snapshot = withProxy(0, { epoch: null, report: undefined });
  const port = { port: 'standalone', address: address('h:6379'), isPortDown: true } as const;
  const failure = {
    ...port,
    shard: 2,
    access: 'all',
    error: 'reset',
    seenBy: 'x',
    since: 0,
  } as const;
  const service = {
    clusters: [{ cluster: DEMO, served: [], unconfirmed: [], failures: [failure] }],
  };
  expect(listEffects({ ...snapshot, service })[0]?.causes).toEqual(['PROXY_UNREACHABLE']);
});

test('does not blame a port for the lack of file descriptors on the probing side', () => {
  const local = { 'h:1': { error: 'connect EMFILE h:1', backends: null } };
  expect(listStates(measure([{}, local, local]))).toEqual(['unknown unknown', 'ok ok']);
});

test('tells writes from reads, and attaches the known cause', () => {
  const [master, replica] = healthyCluster().proxies[0]!.nodes;
  const snapshot = withProxy(0, { nodes: [{ ...master, isFull: true }, replica] });
  const full = { 'h:1': { backends: [{ ...FIRST, writeError: 'OOM command not allowed' }] } };
  const measured = measure([full, full], { snapshot });
  expect(listStates(measured)).toEqual(['ok failing', 'ok ok']);
  expect(listEffects(measured)).toMatchObject([{ causes: ['MEMORY_FULL'] }]);
});

test('names no other cluster to a token that is limited to the failing one', () => {
  const snapshot = { ...healthyCluster(), differences: ['cluster secret is unknown'] };
  const error = 'CLUSTERDOWN this proxy cannot confirm that it still owns the slot';
  const lapsed = { 'h:1': { backends: [{ ...FIRST, readError: error, writeError: error }] } };
  const problems = findProblems(measure([lapsed, lapsed], { snapshot }));
  expect(problems[0]).toMatchObject({ code: 'SHARD_UNAVAILABLE', causes: ['METADATA_LOST'] });
  expect(JSON.stringify(problems)).toContain('secret');
  expect(JSON.stringify(selectVisibleProblems(problems, [DEMO]))).not.toContain('secret');
});

test.each([
  ['OOM command not allowed', 'has reached maxmemory'],
  ['NOREPLICAS Not enough good replicas to write.', 'min-replicas-to-write'],
  ['NOPERM this user has no permissions', 'ACL'],
])('takes the cause from the reply %s, not from an unrelated warning', (writeError, cause) => {
  const [master, replica] = healthyCluster().proxies[1]!.nodes;
  const snapshot = withProxy(1, { nodes: [master, { ...replica, replication: null }] });
  const faults = { 'h:1': { backends: [{ ...FIRST, writeError }] } };
  const [effect] = listEffects(measure([faults, faults], { snapshot }));
  expect(effect).toMatchObject({ causes: [], hosts: ['h:1'] });
  expect(effect?.message).toMatch(/Likely cause: .*Redis master h:11/);
  expect(effect?.message).toContain(cause);
});

test('says in the headline if only the clients of one port are affected', () => {
  const report = { standaloneAddress: address('h:81'), servers: [] };
  const format = (faults: Faults): string | null => {
    const { service } = measure([{}, faults, faults], { snapshot: withProxy(0, { report }) });
    const shards = [1, 2].map((id) => ({ id, service: getShardService(service?.clusters[0], id) }));
    return formatOutage({ shards });
  };
  const partial = 'but only at the standalone port h:81';
  expect(format({ 'h:81': TIMEOUT })).toBe(`reads and writes fail in shards 1 and 2, ${partial}`);
  expect(format({ 'h:81': TIMEOUT, 'h:1': TIMEOUT })).toBe(
    `reads and writes fail in shard 1; reads and writes fail in shard 2, ${partial}`,
  );
});

test('counts a shard as served while its former master still serves it', () => {
  const second = { ...FIRST, slots: [[8192, 16_383]] } as const;
  const behind = { 'h:1': { backends: [] }, 'h:2': { backends: [FIRST, second] } };
  expect(listStates(measure([behind, behind]))).toEqual(['ok ok', 'ok ok']);
  const lost = { 'h:1': { backends: [] } };
  expect(listStates(measure([lost, lost]))).toEqual(['failing failing', 'ok ok']);
});

test('knows nothing behind a proxy that lacks the command', () => {
  const legacy = { 'h:1': { backends: null } };
  expect(listStates(measure([legacy, legacy]))).toEqual(['unknown unknown', 'ok ok']);
});

test('judges the other ports only of a proxy that clients are meant to use', () => {
  const report = { standaloneAddress: address('h:81'), servers: [] };
  const check = (faults: Faults, change = {}): string[] => {
    const snapshot = withProxy(0, { report, replicaAddress: address('h:91'), ...change });
    return listStates(measure([{}, faults, faults], { snapshot }));
  };
  expect(check({ 'h:81': TIMEOUT })).toEqual(['failing failing', 'failing failing']);
  expect(check({ 'h:81': TIMEOUT }, { isDrained: true })).toEqual(['ok ok', 'ok ok']);
  expect(check({ 'h:91': TIMEOUT })).toEqual(['ok ok', 'failing ok']);
  const peer = { slots: [[8192, 16_383]], isPeer: true, readError: 'x', writeError: 'x' } as const;
  expect(check({ 'h:81': { backends: [peer] } })).toEqual(['ok ok', 'failing failing']);
});

test("uses the broker's view on a machine that reaches no cluster port", () => {
  const rounds = [ALL_CLOSED, ALL_CLOSED];
  const alone = measure(rounds);
  expect(listStates(alone)).toEqual(['unknown unknown', 'unknown unknown']);
  expect(listEffects(alone)).toMatchObject([{ severity: 'warning' }]);
  const healthy = measure(rounds, { broker: [] });
  expect(listStates(healthy)).toEqual(['ok ok', 'ok ok']);
  expect(listEffects(healthy)).toMatchObject([{ severity: 'info' }]);
  // A prober that has reached the ports before does not doubt itself.
  const broker = listEffects(measure([{}, ...rounds]));
  expect(listStates(measure(rounds, { broker }))).toEqual(['failing failing', 'failing failing']);
});

test("adds a port that only the broker cannot use, but not the broker's old news", () => {
  const see = (faults: Faults): string[] =>
    listStates(measure([{}, {}], { broker: listEffects(measure([faults, faults])) }));
  expect(see({ 'h:1': TIMEOUT })).toEqual(['failing failing', 'ok ok']);
  expect(see({ 'h:1': { backends: [] } })).toEqual(['ok ok', 'ok ok']);
});

test.each([
  ['UNAVAILABLE', 'failing failing'],
  ['OOM', 'ok failing'],
  ['WRONGTYPE', 'ok ok'],
])('believes the clients that keep getting %s although probes succeed', (type, state) => {
  const counts = Array.from({ length: 8 }, () => 10);
  const row: RecentCount = { type, user: '', backend: 'h:11', command: '', counts };
  const report = { cluster: DEMO, servers: [], recent: [row, { ...row, type: 'all' }] };
  const snapshot = withProxy(0, { report });
  expect(listStates(measure([{}, {}], { snapshot }))).toEqual([state, 'ok ok']);
});

test('the broker reports a closed replica port only once it has reached one', () => {
  const tracker = new ServiceTracker(BROKER_VANTAGE);
  const proxy = healthyCluster().proxies[0]!.address;
  const results = [TIMEOUT.error, null, TIMEOUT.error].map((error) => {
    tracker.record(proxy, 0, [
      { port: 'cluster', address: proxy, error: null, backends: null },
      { port: 'replica', address: proxy, error, backends: null },
    ]);
    return tracker.isReplicaPortUp(proxy);
  });
  expect(results).toEqual([null, true, false]);
});
