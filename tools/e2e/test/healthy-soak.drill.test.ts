// The counterpart of the incident drill: the tools raise no false alarm.
import { findEtcd, sizeForTier } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';
import { repeat, startBackgroundClients } from './drill/clients.ts';
import { OnCall, startQuietSite } from './drill/on-call.ts';
import { Site } from './drill/site.ts';

const MINUTES = Number(process.env['SOAK_MINUTES'] ?? sizeForTier({ full: 1, long: 30 }));
/** Long enough for the console to fall back to its idle rate. The timeline covers the time in between. */
const CHECK_INTERVAL_MS = 15_000;
/** With a pause of 50 ms, this makes at most 1,000 commands per second. */
const SESSIONS_PER_BATCH = 7;

/** Sends the seven commands of one visit. */
function sendSession(redis: Cluster, id: number): Promise<unknown>[] {
  return [
    redis.set(`session:${id}`, 'v'.repeat(500), 'EX', 60),
    redis.get(`session:${id}`),
    redis.hincrby(`cart:${id}`, 'items', 1),
    redis.mget(`{user:${id}}name`, `{user:${id}}mail`),
    redis.zadd('ranking', id, `user:${id}`),
    redis.eval("return redis.call('INCR', KEYS[1])", 1, `visits:${id}`),
    redis.publish('visits', `${id}`),
  ];
}

it.skipIf(findEtcd() === null)(
  `a healthy cluster under load reports no problem in ${MINUTES} min`,
  { timeout: (MINUTES + 5) * 60_000 },
  async () => {
    const site = new Site();
    onTestFinished(() => site.stop());
    await startQuietSite(site);
    const onCall = new OnCall(site);
    const redis = new Cluster([`redis://${(await site.locate()).host.proxy.address}`]);
    onTestFinished(() => redis.disconnect());
    let sessionCount = 0;
    await using _clients = startBackgroundClients(site);
    await using _load = repeat(50, async () => {
      const ids = Array.from({ length: SESSIONS_PER_BATCH }, () => sessionCount++ % 5000);
      await Promise.all(ids.flatMap((id) => sendSession(redis, id)));
      // Real applications get some errors too.
      await expect(redis.incr('ranking')).rejects.toThrow('WRONGTYPE');
    });
    const end = performance.now() + MINUTES * 60_000;
    const check = async (): Promise<boolean> => {
      expect(await onCall.listProblems()).toEqual({ status: [], console: [] });
      const events = await onCall.listEvents();
      expect(events.filter(({ problem }) => problem !== undefined)).toEqual([]);
      return performance.now() >= end;
    };
    // Unlike `waitFor`, it rejects as soon as a check throws.
    await vi.waitUntil(check, { interval: CHECK_INTERVAL_MS, timeout: (MINUTES + 1) * 60_000 });
    console.info(`${sessionCount} sessions of seven commands`);
    expect(sessionCount).toBeGreaterThan(0);
  },
);
