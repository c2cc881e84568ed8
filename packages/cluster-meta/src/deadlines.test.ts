import { expect, test } from 'vitest';
import { DEFAULT_REPLACEMENT_DELAY_MS, deriveDeadlines } from './deadlines.ts';
import { getBrokerLeaseMs } from './shard-sync.ts';

test('has the documented defaults, and replaces a server last', () => {
  const deadlines = deriveDeadlines(undefined, 1000);
  expect(deadlines).toMatchObject({ silentMs: 5000, serverBusyMs: 15_000, commandWaitMs: 20_000 });
  expect(deadlines.commandWaitMs).toBeLessThan(DEFAULT_REPLACEMENT_DELAY_MS);
});

test.each([20, 500, 1200, 5000, 60_000, 86_400_000])(
  'with a failure timeout of %i ms, a command outlasts every failover',
  (failureTimeoutMs) => {
    for (const leaseMs of [100, 1000, 4000, 60_000]) {
      const all = deriveDeadlines(failureTimeoutMs, leaseMs);
      const order = [
        all.proxyGoneMs,
        all.serverGoneMs,
        all.silentMs,
        all.leaderLeaseMs,
        all.linkSilentMs,
        all.serverBusyMs,
      ];
      expect(order).toEqual(order.toSorted((a, b) => a - b));
      // The slowest takeover waits for a lease from the broker, and then for one of its own.
      expect(all.commandWaitMs).toBeGreaterThan(
        all.serverBusyMs + getBrokerLeaseMs(leaseMs) + leaseMs,
      );
    }
  },
);
