import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { CheckedWriter, type CheckedWriterOptions } from '@undermoon/testkit';
import { openIoredis } from '../ioredis-client.ts';
import { Application } from './application.ts';
import { getProxyAddress, PATIENTLY, type Site } from './site.ts';

/** Every key that the load writes starts with this. */
export const KEY_PREFIX = 'checked-write';

const { timeoutMs } = PATIENTLY;
/** A lost machine closes no connections, so these timeouts are part of the measured pause. */
const FAST_FAILOVER = { commandTimeoutMs: 500, slotsTimeoutMs: 250, slotsRefreshMs: 100 };

/**
 * Runs a planned operation under checked writes, from one ioredis client that stays connected and one that keeps
 * reconnecting. No command may fail. Both keep the password and CA that they started with.
 */
export async function runWithoutErrors(
  site: Site,
  operation: () => Promise<unknown>,
): Promise<void> {
  const nodes = site.machines.map(getProxyAddress);
  const login = site.readLogin();
  const client = await openIoredis({ nodes, protocol: 2, ...login, slotsTimeoutMs: timeoutMs });
  await using _ = { [Symbol.asyncDispose]: () => client.close() };
  await using application = new Application(() => site.machines.map(getProxyAddress), login);
  await using writer = await startWriter({ clients: [client, application], timeoutMs });
  await operation();
  await writer.waitForWrites(performance.now(), timeoutMs);
  await verify(writer);
  assert.deepEqual([...writer.getErrors().map(String), ...application.errors], []);
}

/**
 * Runs a fault under checked writes from ioredis. Commands may fail, but no acknowledged write may be lost.
 * @param settle Waits for the end of the fault. Default: until the cluster is healthy.
 * @returns The longest pause of writes to any shard, in milliseconds.
 */
export async function runWithoutLoss(
  site: Site,
  fault: () => Promise<unknown>,
  settle = (): Promise<unknown> => site.waitUntilHealthy(),
): Promise<number> {
  const nodes = site.machines.map(getProxyAddress);
  const client = await openIoredis({ nodes, protocol: 2, ...site.readLogin(), ...FAST_FAILOVER });
  await using _ = { [Symbol.asyncDispose]: () => client.close() };
  await using writer = await startWriter({ clients: [client], timeoutMs, allowLateWrites: true });
  const startedAt = performance.now();
  await writer.duringFault(async () => {
    await fault();
    await writer.waitForWrites(performance.now(), timeoutMs);
    await settle();
  });
  const pauseMs = writer.getLongestPauseMs(startedAt);
  await verify(writer);
  return pauseMs;
}

async function startWriter(
  options: Omit<CheckedWriterOptions, 'prefix' | 'workers'>,
): Promise<CheckedWriter> {
  const prefix = `${KEY_PREFIX}:${randomUUID()}`;
  const writer = new CheckedWriter({ ...options, prefix, workers: 8, paceMs: 50 });
  await writer.waitForWrites(performance.now(), timeoutMs);
  return writer;
}

async function verify(writer: CheckedWriter): Promise<void> {
  await writer.verify(timeoutMs);
  console.info(`  ${writer.acknowledged} writes, none lost`);
}
