// Transfers between accounts on several shards never change their total, for any reader and at any instant. A point
// also never has a write without one that was acknowledged before it.
import { createReadStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  exportBackup,
  type ExportOptions,
  importData,
  type LogEntry,
  searchLog,
} from '@undermoon/backup';
import type { LocalCluster } from '@undermoon/local-cluster';
import { readRdb } from '@undermoon/replication-stream';
import { findEngine, seededRandom, sizeForTier } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Archivers, WAIT } from '../src/backup/backup-testbed.ts';
import {
  ACCOUNTS,
  BALANCE,
  Bank,
  isInOrder,
  STEPS,
  sumBalances,
  TOTAL,
} from '../src/backup/bank.ts';
import { clusterDocument } from '../src/broker-http.ts';
import { withClient } from '../src/chaos/contents.ts';
import { crashHost, getProxy, reviveAll, startIdleCluster } from '../src/test-cluster.ts';
import { printedSeed } from './use-cluster.ts';

const random = seededRandom(printedSeed('bank'));
const EXPORTS = sizeForTier({ full: 2, long: 20 });
const TIMEOUT = { timeout: 600_000 };
let cluster: LocalCluster;
let archivers: Archivers;
let bank: Bank;

beforeAll(async () => {
  cluster = await startIdleCluster({ shards: 3, replicas: 1, spareProxies: 0 });
  await withClient(cluster.url, (client) => client.mset(ACCOUNTS.flatMap((key) => [key, BALANCE])));
  archivers = new Archivers(cluster);
  await archivers.init();
  archivers.start({ snapshotIntervalMs: 5000 });
  await archivers.waitForNewPoint();
  const listAddresses = (): string[] => cluster.proxies.map((proxy) => proxy.standaloneAddress);
  bank = new Bank(listAddresses, random.fork('clients'));
  bank.startSteps();
}, TIMEOUT.timeout);

afterAll(async () => {
  await bank?.stop();
  await archivers?.stop();
  await cluster?.stop();
}, TIMEOUT.timeout);

async function pickMasterProxy() {
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
  return getProxy(
    cluster,
    random.pick(nodes.filter(({ slots }) => slots.length > 0)).proxy_address,
  );
}

async function exportTotal(point: Pick<ExportOptions, 'at' | 'before'>) {
  const directory = mkdtempSync(path.join(tmpdir(), 'bank-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const options = { file: path.join(directory, 'dump.rdb'), engine: findEngine().path };
  const { leftOut } = await exportBackup({ ...archivers.archive.connect(), ...options, ...point });
  const values = new Map<string, string>();
  for await (const item of readRdb(createReadStream(options.file)))
    if (item.type === 'key') values.set(String(item.entry.key()), String(item.entry.string()));
  const balances = [...values].flatMap(([key, value]) => (STEPS.includes(key) ? [] : value));
  const steps = STEPS.map((key) => values.get(key));
  return { point, accounts: balances.length, total: sumBalances(balances), leftOut, steps };
}

async function expectWhole(point: Pick<ExportOptions, 'at' | 'before'>): Promise<void> {
  const expected = { point, accounts: ACCOUNTS.length, total: TOTAL, leftOut: [] };
  const { steps, ...found } = await exportTotal(point);
  expect(found).toEqual(expected);
  // Before a position, the other shards stop earlier.
  if (point.at !== undefined) expect(steps).toSatisfy(isInOrder);
}

/** Right after a handover or a snapshot, a position is refused in favor of a time. */
function expectWholeAtAdvice(error: unknown): Promise<void> {
  const [, at] = /half of a transaction\. .* options\.at (\S+Z)/.exec(String(error)) ?? [];
  if (at === undefined) throw error;
  return expectWhole({ at: Date.parse(at) });
}

const PHASES: Record<string, () => Promise<unknown>> = {
  'steady transfers': () => bank.untilServed(),
  async 'the restart of a proxy'() {
    const proxy = await pickMasterProxy();
    await proxy.kill();
    await reviveAll([proxy]);
  },
  async 'a failover'() {
    const proxy = await pickMasterProxy();
    await crashHost(proxy);
    await bank.untilServed();
    await cluster.restartHost(cluster.proxies.indexOf(proxy), WAIT);
  },
  'a scale-out': () => cluster.scale({ shards: 4 }, WAIT),
  'a scale-in': () => cluster.scale({ shards: 2 }, WAIT),
};

it.each(Object.entries(PHASES))('keeps the total through %s', TIMEOUT, async (_, run) => {
  const from = await archivers.waitForNewPoint();
  await run();
  await bank.untilServed();
  await cluster.waitUntilHealthy(WAIT);
  const to = await archivers.waitForNewPoint();
  expect(bank.wrongTotals).toEqual([]);
  const times = archivers.archive.listPointTimes().filter((time) => from <= time && time <= to);
  const writes: LogEntry[] = [];
  for await (const write of searchLog({ ...archivers.archive.connect(), from, to }))
    writes.push(write);
  // A borrowed copy would show as a deletion, and a record as another key.
  const isOdd = ({ command, keys }: LogEntry): boolean =>
    /^(?:DEL|UNLINK)$/.test(command) ||
    keys.some((key) => ![...ACCOUNTS, ...STEPS].includes(String(key)));
  expect(writes.filter(isOdd).slice(0, 3)).toEqual([]);
  for (let left = EXPORTS; left > 0; left--) await expectWhole({ at: random.pick(times) });
  for (let left = EXPORTS / 2; left > 0; left--) {
    const { position, isDiscarded } = random.pick(writes);
    if (!isDiscarded) await expectWhole({ before: position }).catch(expectWholeAtAdvice);
  }
});

it('keeps the total in a cut-over to another cluster', TIMEOUT, async () => {
  await using target = await startIdleCluster({ shards: 1, replicas: 1, spareProxies: 0 });
  const source = `${cluster.brokerUrl}/${cluster.name}`;
  const options = { ...target.adminOptions, cluster: target.name, source, cutOver: true };
  expect((await importData(options)).leftOut).toEqual([]);
  const balances = await withClient(target.url, (client) => client.mget(...ACCOUNTS));
  expect(sumBalances(balances)).toBe(TOTAL);
  expect(bank.wrongTotals).toEqual([]);
  console.info(`turns: ${JSON.stringify(Object.fromEntries(bank.counts))}`);
});
