import type { ReplEntry } from '@undermoon/cluster-meta';
import { silentLogger, type Clock } from '@undermoon/runtime';
import { expect, it } from 'vitest';
import { NOT_OBSERVED, type ReplicationHealth } from './replication.ts';
import { RoleLog } from './role-log.ts';

const ENTRY = { nodeAddress: '10.0.0.1:7001', role: 'replica' } as ReplEntry;

/** Runs one check per second, and returns the seconds at which a warning was logged. */
function listWarningTimes(check: (log: RoleLog, second: number) => void): number[] {
  const times: number[] = [];
  let second = 0;
  const log = new RoleLog({
    clock: { monotonicMs: () => second * 1000 } as Clock,
    logger: { ...silentLogger, warn: () => void times.push(second) },
  });
  for (; second < 200; second++) check(log, second);
  return times;
}

function observe(log: RoleLog, health: ReplicationHealth, isSyncing = false): void {
  log.onHealth(ENTRY, { health, observed: NOT_OBSERVED, reason: undefined }, isSyncing);
}

it.each([
  ['unsafe-replication', 0],
  ['unreachable', 5],
  ['data-loss', 5],
  ['link-down', 30],
  ['wrong-role', 30],
  ['not-reset', 30],
] as const)('warns once of %s, after %d seconds', (health, second) => {
  expect(listWarningTimes((log) => observe(log, health))).toEqual([second]);
});

it('does not warn of role changes that complete', () => {
  const steps = ['not-reset', 'wrong-role', 'link-down', 'ok'] as const;
  expect(listWarningTimes((log, second) => observe(log, steps[second % 4]!))).toEqual([]);
});

it('warns of a server that alternates between unhealthy states', () => {
  const times = listWarningTimes((log, at) => observe(log, at % 2 ? 'wrong-role' : 'link-down'));
  expect(times[0]).toBe(30);
});

it('does not count the time of a full sync', () => {
  expect(listWarningTimes((log, at) => observe(log, 'link-down', at <= 100))).toEqual([130]);
});

it('warns once of a failure to set the role, if it lasts', () => {
  const times = listWarningTimes((log, second) =>
    second === 4 ? log.onSuccess() : log.onFailure(ENTRY, 'connect ECONNREFUSED'),
  );
  expect(times).toEqual([10]);
});
