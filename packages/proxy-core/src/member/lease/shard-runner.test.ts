import { deriveDeadlines, UNTRACKED, type NodeAddress } from '@undermoon/cluster-meta';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it, vi } from 'vitest';
import { ShardRunner, type ShardRunnerOptions, type ShardServer } from './shard-runner.ts';

const LEASE_MS = 1000;
const JUMP_MS = 3_600_000;

it.each([
  ['the old master of a recreated shard', { uptimeMs: 60_000, isRecreated: true }],
  ['the previous proxy process', { uptimeMs: 0, isRecreated: false }],
])('waits for one lease of %s, although the clock has jumped', (_, { uptimeMs, isRecreated }) => {
  const now = uptimeMs + JUMP_MS;
  const silentServer = { connect: () => new Promise(() => undefined) };
  const runner = new ShardRunner(
    'a:6000' as NodeAddress,
    {
      role: 'master',
      peers: [],
      leaseMs: LEASE_MS,
      durability: 'async',
      maxLossMs: 30_000,
      deadlines: deriveDeadlines(),
      sync: { ...UNTRACKED, isTracked: isRecreated, isRecreated },
    },
    {
      probe: {},
      setPermit: vi.fn<() => void>(),
      isChangingRole: () => false,
      isHurried: () => false,
    } as unknown as ShardServer,
    {
      clock: systemClock,
      logger: silentLogger,
      servers: { createClient: () => silentServer },
      timer: { set: vi.fn<() => void>() },
      startedAt: 0,
      now: () => now,
      getJumpedMs: () => JUMP_MS,
    } as unknown as ShardRunnerOptions,
  );
  const waitMs = runner.state.grantedUntil - now;
  expect(waitMs).toBeGreaterThanOrEqual(LEASE_MS);
  expect(waitMs).toBeLessThan(2 * LEASE_MS);
});
