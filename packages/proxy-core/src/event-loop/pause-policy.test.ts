import { expect, test } from 'vitest';
import { ACTIVE_CLIENTS_MIN, type ClientLoad } from './client-load.ts';
import {
  BUSY_SHARE_MAX,
  BUSY_SHARE_MIN,
  PAUSING_BUSY_SHARE_MIN,
  type Pausing,
  nextPausing,
  type PausedLoad,
  PAUSE_MS_MAX,
  QUEUED_LATENCY_MS,
  REQUESTS_MIN,
  COOLDOWN_PERIODS_MAX,
  NOT_PAUSING,
} from './pause-policy.ts';

const crowd: ClientLoad = { bytes: 240_000, requests: 6000, reads: 6000, activeClients: 50 };
const busy: PausedLoad = { busyShare: 0.75, pauseMs: 0, latencyMs: 0.3 };
const on: Pausing = { ...NOT_PAUSING, isOn: true };

function isOnAfter(
  before: Pausing,
  clients: Partial<ClientLoad>,
  loop: Partial<PausedLoad>,
): boolean {
  return nextPausing(before, { ...crowd, ...clients }, { ...busy, ...loop }).isOn;
}

test('pauses when many clients keep the loop busy with unpipelined requests', () => {
  expect(nextPausing(NOT_PAUSING, crowd, busy)).toEqual(on);
});

test.each<[string, Partial<ClientLoad>, Partial<PausedLoad>]>([
  ['has few clients', { activeClients: ACTIVE_CLIENTS_MIN - 1 }, {}],
  ['has clients that pipeline', { reads: 3000 }, {}],
  ['has few requests', { requests: REQUESTS_MIN - 1, reads: REQUESTS_MIN - 1 }, {}],
  ['has spare capacity', {}, { busyShare: BUSY_SHARE_MIN - 0.01 }],
  ['is saturated', {}, { busyShare: BUSY_SHARE_MAX }],
  ['has nothing to do', { requests: 0, reads: 0, activeClients: 0 }, { busyShare: 0 }],
])('does not pause a loop that %s', (_, clients, loop) => {
  expect(isOnAfter(NOT_PAUSING, clients, loop)).toBe(false);
});

test('pauses a half busy loop only while requests queue at the servers', () => {
  const queued = { latencyMs: QUEUED_LATENCY_MS };
  expect(isOnAfter(NOT_PAUSING, {}, { busyShare: 0.45 })).toBe(false);
  expect(isOnAfter(NOT_PAUSING, {}, { ...queued, busyShare: 0.45 })).toBe(true);
  expect(isOnAfter(on, {}, { ...queued, busyShare: 0.2 })).toBe(false);
});

test('keeps pausing at a lower utilization and stops when the load drops', () => {
  expect(isOnAfter(on, {}, { busyShare: PAUSING_BUSY_SHARE_MIN, pauseMs: 0.1 })).toBe(true);
  expect(isOnAfter(on, {}, { busyShare: PAUSING_BUSY_SHARE_MIN - 0.01, pauseMs: 0.1 })).toBe(false);
});

test('backs off up to a minute while pauses take too long, and recovers after a short one', () => {
  let pausing = on;
  const measureCooldown = (): number => {
    pausing = nextPausing(pausing, crowd, { ...busy, pauseMs: PAUSE_MS_MAX + 0.01 });
    let periods = -1;
    for (; !pausing.isOn; periods++) pausing = nextPausing(pausing, crowd, busy);
    return periods;
  };
  const cooldowns = Array.from({ length: 12 }, measureCooldown);
  expect(cooldowns.slice(0, 3)).toEqual([1, 2, 4]);
  expect(cooldowns.at(-1)).toBe(COOLDOWN_PERIODS_MAX);
  pausing = nextPausing(pausing, crowd, { ...busy, pauseMs: 0.1 });
  expect(measureCooldown()).toBe(1);
});
