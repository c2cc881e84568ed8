import { expect, test } from 'vitest';
import { address, epoch } from '../../test/fixtures.ts';
import type { LeaseConditions } from './lease.ts';
import {
  forgetExchanges,
  computeGrant,
  keepLeases,
  newLeases,
  planExchange,
  recordExchange,
  recordToken,
} from './lease.ts';
import { DEFAULT_SETTINGS } from './settings.ts';

const A = address('10.0.0.1:6001');
const SETTINGS = { ...DEFAULT_SETTINGS, leaseMs: 2000 };
const CONDITIONS: LeaseConditions = {
  coveredEpoch: epoch(7),
  desiredEpoch: () => epoch(5),
  isUpToDate: () => true,
  isAlone: () => false,
  downSlots: () => 0,
};

/** Tokens 101 at 100 ms and 201 at 200 ms, and an exchange in between. */
function between() {
  const first = recordToken(newLeases(), SETTINGS, { address: A, token: 101 }, 100);
  const exchanged = recordExchange(first, SETTINGS, { startedAt: 150, epoch: epoch(7) }, 160);
  return recordToken(exchanged, SETTINGS, { address: A, token: 201 }, 200);
}

test('grants the newest token received before the broker request started', () => {
  const grant = computeGrant(between(), SETTINGS, CONDITIONS, A);
  expect(grant).toEqual({ token: 101, leaseMs: 2000, epoch: 5, isAlone: false, downSlots: 0 });
  const later = recordExchange(between(), SETTINGS, { startedAt: 200, epoch: epoch(7) }, 230);
  expect(computeGrant(later, SETTINGS, CONDITIONS, A)).toMatchObject({ token: 201 });
});

test('marks the grant as alone if no proxy could take over', () => {
  const conditions = { ...CONDITIONS, isAlone: () => true };
  expect(computeGrant(between(), SETTINGS, conditions, A)).toMatchObject({
    token: 101,
    isAlone: true,
  });
  expect(computeGrant(newLeases(), SETTINGS, conditions, A)).toMatchObject({
    token: 0,
    isAlone: false,
  });
});

test.each([
  ['the broker has something that is not known here', { coveredEpoch: epoch(6) }],
  ['nothing is known of the broker', { coveredEpoch: null }],
  ['the proxy lacks its newest metadata', { isUpToDate: () => false }],
])('grants no lease when %s', (_, change) => {
  const grant = computeGrant(between(), SETTINGS, { ...CONDITIONS, ...change }, A);
  expect(grant).toEqual({ token: 0, leaseMs: 2000, epoch: 5, isAlone: false, downSlots: 0 });
});

test('grants no lease based on a previous broker', () => {
  const state = forgetExchanges(between());
  expect(computeGrant(state, SETTINGS, CONDITIONS, A)).toMatchObject({ token: 0 });
});

test('tells proxies that leases are disabled and does not poll the broker', () => {
  const settings = { ...SETTINGS, leaseMs: 0 };
  const grant = computeGrant(between(), settings, CONDITIONS, A);
  expect(grant).toEqual({ token: 0, leaseMs: 0, epoch: 5, isAlone: false, downSlots: 0 });
  expect(planExchange(between(), settings, 9000).effects).toEqual([]);
});

test('polls the broker eight times per lease, one request at a time, if any proxy supports leases', () => {
  expect(planExchange(newLeases(), SETTINGS, 1000).effects).toEqual([]);
  const state = between();
  expect(planExchange(state, SETTINGS, 399).effects).toEqual([]);
  const asked = planExchange(state, SETTINGS, 400);
  expect(asked.effects).toEqual([{ kind: 'read-epoch', id: 1 }]);
  expect(planExchange(asked.state, SETTINGS, 9000).effects).toEqual([]);
  expect(planExchange(keepLeases(state, new Set()), SETTINGS, 9000).effects).toEqual([]);
});

test('discards entries older than a lease', () => {
  let state = newLeases();
  for (let at = 0; at < 60_000; at += 250) {
    state = recordToken(state, SETTINGS, { address: A, token: at + 1 }, at);
    state = recordExchange(state, SETTINGS, { startedAt: at, epoch: epoch(7) }, at);
  }
  expect(state.exchanges).toHaveLength(8);
  expect(state.tokens.get(A)).toHaveLength(8);
});
