// Two sites under stock clients, with SeaweedFS 80 ms from the primary.
import { createReadStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { demoteCluster, exportBackup, getStandby, promoteStandby } from '@undermoon/backup';
import { readRdbBatches } from '@undermoon/replication-stream';
import {
  findEngine,
  findSeaweedFs,
  seededRandom,
  until,
  type SeededRandom,
} from '@undermoon/testkit';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ACCOUNTS, BALANCE, Bank, sumBalances, TOTAL } from '../src/backup/bank.ts';
import { NumberedWrites } from '../src/standby/numbered-writes.ts';
import { startSharedStore, type SharedArchive } from '../src/standby/shared-store.ts';
import { KEY, startEmptySite, startSite, WAIT, type Site } from '../src/standby/site.ts';
import { crashHost } from '../src/test-cluster.ts';
import { printedSeed } from './use-cluster.ts';

const WRITES_PER_SECOND = 3000;
/** The target `standby` asks for 20. */
const DISASTERS = Number(process.env['E2E_DISASTERS'] ?? 4);
const SHAPE = { shards: 3, serversPerProxy: 4, preset: 'production', coordinators: 1 } as const;
const OLD_KEYS = 20_000;

/** What the primary is doing when it is lost, and for how long it may have been. */
const EVENTS: readonly (readonly [
  name: string,
  withinMs: number,
  start: (site: Site) => Promise<unknown>,
])[] = [
  ['steady', 2000, () => Promise.resolve()],
  ['scale-out', 5000, (site) => reshape(site, 4)],
  ['scale-in', 5000, (site) => reshape(site, 2)],
  ['failover', 5000, ({ local }) => crashHost(local.proxies[0]!)],
];

function reshape({ local }: Site, shards: number): Promise<unknown> {
  return local.brokerClient.call('changeShape', { params: { name: local.name }, body: { shards } });
}

async function startSites(): Promise<[Site, Site]> {
  const sites = await Promise.all([startSite(SHAPE), startEmptySite(SHAPE)]);
  await sites[0].use(async (client) => {
    await client.mset(ACCOUNTS.flatMap((account) => [account, BALANCE]));
    await client
      .pipeline(Array.from({ length: OLD_KEYS }, (_, i) => ['set', `old:${i}`, 'v'.repeat(100)]))
      .exec();
  });
  return sites;
}

function startClients(listAddresses: () => string[], random: SeededRandom) {
  const bank = new Bank(listAddresses, random.fork('bank'));
  const writes = new NumberedWrites(listAddresses, WRITES_PER_SECOND);
  const stop = async (): Promise<void> => void (await Promise.all([bank.stop(), writes.stop()]));
  onTestFinished(stop);
  return { bank, writes, stop };
}

/** Restores a point the slow way, which shares neither the standby's servers nor its handling of transactions. */
async function exportStrings({ near }: SharedArchive, at: number): Promise<Record<string, string>> {
  const directory = mkdtempSync(path.join(tmpdir(), 'standby-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = path.join(directory, 'dump.rdb');
  await exportBackup({ location: near.store, key: KEY, at, file, engine: findEngine().path });
  const strings: Record<string, string> = {};
  for await (const items of readRdbBatches(createReadStream(file)))
    for (const item of items)
      if (item.type === 'key') strings[String(item.entry.key())] = String(item.entry.string());
  return strings;
}

function listDifferences(a: Record<string, unknown>, b: Record<string, unknown>): string[] {
  const keys = [...new Set([...Object.keys(a), ...Object.keys(b)])];
  return keys
    .filter((key) => a[key] !== b[key])
    .slice(0, 10)
    .map((key) => `${key}: ${String(a[key])} and ${String(b[key])}`);
}

const untilReplicasFollow = (site: Site) =>
  until(
    'the replicas follow',
    async () => (await getStandby(site.options)).report?.missingReplicas === 0,
    WAIT,
  );

describe.skipIf(findSeaweedFs() === null)('two sites', () => {
  const random = seededRandom(printedSeed('standby'));

  it('switch over and back without losing a write', { timeout: 240_000 }, async () => {
    const createArchive = await startSharedStore();
    let [primary, second] = await startSites();
    const addresses = [...primary.addresses, ...second.addresses];
    const { bank, writes, stop } = startClients(() => addresses, random);
    let previous: SharedArchive | undefined;
    for (const direction of ['over', 'back']) {
      const archive = await createArchive();
      await primary.startArchiver(archive.far.store);
      await second
        .startStandby(archive.near.store, { previousLocation: previous?.near.store })
        .reachNow();
      await untilReplicasFollow(second);
      await bank.untilServed();
      const startedAt = Date.now();
      await demoteCluster(primary.options);
      await promoteStandby(second.options);
      await bank.untilServed();
      console.info(`switching ${direction}: writes paused for ${writes.findPauseMs(startedAt)} ms`);
      [primary, second, previous] = [second, primary, archive];
    }
    await stop();
    const strings = await primary.readStrings();
    expect(writes.findLoss(strings)).toEqual({ count: 0, firstAt: null });
    expect(sumBalances(ACCOUNTS.map((account) => strings[account]))).toBe(TOTAL);
    expect(bank.wrongTotals).toEqual([]);
  });

  it(
    `have one point of the primary after each of ${DISASTERS} disasters`,
    { timeout: DISASTERS * 120_000 },
    async () => {
      const createArchive = await startSharedStore();
      for (let round = 0; round < DISASTERS; round++) {
        const [event, withinMs, start] = EVENTS[round % EVENTS.length]!;
        const [[primary, second], archive] = await Promise.all([startSites(), createArchive()]);
        await primary.startArchiver(archive.far.store);
        const standby = second.startStandby(archive.near.store);
        const { bank, writes, stop } = startClients(
          () => primary.addresses,
          random.fork(`${round}`),
        );
        await standby.reachNow();
        await Promise.all([untilReplicasFollow(second), bank.untilServed()]);
        await start(primary);
        const delayMs = random.int(withinMs);
        const instant = Date.now() + delayMs;
        await until('the instant of the disaster', () => Date.now() >= instant, WAIT);
        archive.far.cutOff();
        const lostAt = Date.now();
        await primary.crash();
        // An archiver spends ten seconds on its last uploads.
        const stopping = Promise.all([stop(), primary.stop()]);

        const startedAt = Date.now();
        const probe = new NumberedWrites(() => second.addresses, 100, 'probe:');
        await promoteStandby({ ...second.options, force: true }).finally(() => probe.stop());
        const at = (await standby.ended).promotedTime!;
        const all = Object.entries(await second.readStrings());
        const strings = Object.fromEntries(all.filter(([key]) => !key.startsWith('probe:')));
        const { count, firstAt } = writes.findLoss(strings);
        const [firstWriteAt = NaN] = probe.acknowledgedAt.values();
        console.info(
          `disaster ${delayMs} ms into ${event}: lost ${count} writes of ${Math.max(0, lostAt - (firstAt ?? lostAt))} ms, ` +
            `point ${lostAt - at} ms old, first write after ${firstWriteAt - startedAt} ms`,
        );
        expect(listDifferences(strings, await exportStrings(archive, at))).toEqual([]);
        expect(sumBalances(ACCOUNTS.map((account) => strings[account]))).toBe(TOTAL);
        expect(Object.keys(strings).filter((key) => key.startsWith('old:'))).toHaveLength(OLD_KEYS);
        // A round takes a moment, and has only the writes from before its start for certain.
        expect(firstAt ?? Infinity).toBeGreaterThan(at - 1500);
        expect(bank.wrongTotals).toEqual([]);
        await until(
          'no server has foreign keys or open transactions',
          () => second.hasNoLeftovers(),
          WAIT,
        );
        await Promise.all([stopping, second.stop()]);
      }
    },
  );
});
