// Scenarios for common faults. In each of them the data survives on at least one server.

import type { Fault, Scenario } from '../scenario.ts';

/** A named scenario that can run with any seed. */
export interface EverydayFault {
  readonly name: string;
  readonly scenario: (seed: number) => Scenario;
}

const FIRST = { chunk: 0, half: 0 } as const;
const SECOND = { chunk: 0, half: 1 } as const;
const HOUR_MS = 3_600_000;

/** Creates a scenario that defaults to one chunk with AOF persistence. */
function scenario(
  name: string,
  incidents: readonly (readonly Fault[])[],
  settings: Partial<Scenario> = {},
): EverydayFault {
  return {
    name,
    scenario: (seed) => ({
      chunks: 1,
      spares: 0,
      coordinators: 2,
      failureQuorum: 1,
      persistence: 'aof',
      fullSyncMs: 1000,
      incidents: incidents.map((faults) => ({ quietMs: HOUR_MS, faults })),
      ...settings,
      seed,
    }),
  };
}

/** A spare proxy whose initial sync is slow. */
const SLOW_SYNC = { spares: 1, fullSyncMs: 12_000 };
/** Enough healthy proxies that the coordinators do not suspect their own connectivity. */
const MANY = { chunks: 2, spares: 2 };
const HOST_LOST: Fault = { at: 0, forMs: 60_000, kind: 'host-down', host: FIRST, keepsDisk: true };
const PARTNER_RESTARTS: Fault = { at: 9000, forMs: 3000, kind: 'proxy-down', host: SECOND };

export const EVERYDAY_FAULTS: readonly EverydayFault[] = [
  scenario(
    'the network switch of a chunk is down for 5 s',
    [[{ at: 0, forMs: 5000, kind: 'switch-down', chunk: 0 }]],
    MANY,
  ),
  scenario(
    'the same with a failure quorum of two',
    [[{ at: 0, forMs: 5000, kind: 'switch-down', chunk: 0 }]],
    { ...MANY, failureQuorum: 2 },
  ),
  scenario(
    'both hosts of a chunk lose power for 5 s',
    [[{ at: 0, forMs: 5000, kind: 'power-cut', chunk: 0 }]],
    MANY,
  ),
  scenario(
    'a proxy restarts while the replacement of its failed partner is still syncing',
    [[HOST_LOST, PARTNER_RESTARTS]],
    SLOW_SYNC,
  ),
  scenario(
    'the same with a replacement that has stale data',
    [[HOST_LOST], [HOST_LOST, PARTNER_RESTARTS]],
    SLOW_SYNC,
  ),
  scenario(
    'the broker is restored from a backup that predates a replacement',
    [
      [{ at: 0, forMs: 20_000, kind: 'host-down', host: FIRST, keepsDisk: true }],
      [{ at: 0, forMs: 1000, kind: 'broker-restored' }],
    ],
    { spares: 1 },
  ),
  scenario('a proxy is cut off from the coordinators but not from clients', [
    [{ at: 0, forMs: 90_000, kind: 'cut', host: FIRST, from: 'control', way: 'both' }],
  ]),
  scenario("a master's proxy restarts after its replica was cut off for 30 s", [
    [
      { at: 0, forMs: 40_000, kind: 'cut', host: FIRST, from: 'members', way: 'both' },
      { at: 30_000, forMs: 3000, kind: 'proxy-down', host: FIRST },
    ],
  ]),
  scenario('one host restarts, and an hour later the other one', [
    [{ at: 0, forMs: 20_000, kind: 'host-down', host: FIRST, keepsDisk: true }],
    [{ at: 0, forMs: 20_000, kind: 'host-down', host: SECOND, keepsDisk: true }],
  ]),
  scenario(
    'a master without persistence restarts immediately',
    [[{ at: 0, forMs: 300, kind: 'redis-down', host: FIRST, server: 0 }]],
    { persistence: 'none' },
  ),
  scenario('a host is suspended for 10 s', [
    [{ at: 0, forMs: 10_000, kind: 'host-suspended', host: FIRST }],
  ]),
];
