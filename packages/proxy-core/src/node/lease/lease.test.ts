import { type Epoch, parseEpoch } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { elapsedMs, passTime, startElapsed } from './elapsed-time.ts';
import { isPermitted, type LeaseEvent, type LeaseState, stepLease, UNARMED } from './lease.ts';

const L = 2000;
const epoch = (value: number): Epoch => parseEpoch(value)!;

const leased = (
  at: number,
  token: number,
  more: Partial<Extract<LeaseEvent, { kind: 'leased' }>> = {},
): LeaseEvent => {
  return { kind: 'leased', at, token, leaseMs: L, epoch: epoch(1), isAlone: false, ...more };
};
const metadata = (at: number, value: number): LeaseEvent => {
  return { kind: 'metadata', at, epoch: epoch(value) };
};
const looked = (at: number, hasReplica = false): LeaseEvent => ({ kind: 'looked', at, hasReplica });
const witnessed = (
  at: number,
  verdict: 'grants' | 'extends' | 'nothing',
  requestedAt = at,
): LeaseEvent => {
  return { kind: 'witnessed', at, requestedAt, by: 'partner', verdict };
};

function after(...events: readonly LeaseEvent[]): LeaseState {
  return events.reduce(stepLease, UNARMED);
}

/** Returns the time until which the proxy may serve after these events. */
function endOf(...events: readonly LeaseEvent[]): number {
  const state = after(...events);
  return state.leaseMs === 0 ? Infinity : state.until;
}

describe('a lease', () => {
  test('is not required until a coordinator enables it', () => {
    const state = after(metadata(0, 1), witnessed(10, 'nothing'), looked(20));
    expect(isPermitted(state, 1e9)).toBe(true);
  });

  test('is valid as soon as it is enabled, so that serving is not interrupted', () => {
    const state = after(metadata(0, 1), leased(10, 0));
    expect([isPermitted(state, 2009), isPermitted(state, 2010)]).toEqual([true, false]);
  });

  test('runs from the time of the token, not from the arrival of the renewal', () => {
    expect(endOf(metadata(0, 1), leased(10, 0), leased(900, 650))).toBe(2650);
  });

  test('is not shortened by a slower coordinator', () => {
    expect(endOf(metadata(0, 1), leased(10, 0), leased(900, 800), leased(901, 300))).toBe(2800);
  });

  test('can be switched off', () => {
    expect(endOf(metadata(0, 1), leased(10, 0), leased(20, 0, { leaseMs: 0 }))).toBe(Infinity);
  });
});

describe('a renewal is ignored', () => {
  const start = [metadata(0, 1), leased(10, 0)];
  test.each([
    ['that lay in a socket while the process was frozen', leased(90_000, 1500)],
    ['without a token', leased(1000, 0)],
    ['with a token from the future: of the time before the machine was started', leased(1000, 7e9)],
  ])('%s', (_, event) => {
    expect(endOf(...start, event)).toBe(2010);
  });

  test('for metadata newer than the proxy has, until that metadata arrives', () => {
    const late = [...start, leased(1000, 900, { epoch: epoch(2) })];
    expect(endOf(...late)).toBe(2010);
    expect(endOf(...late, metadata(1100, 2))).toBe(2900);
    const restarted = [metadata(0, 1), leased(10, 0, { epoch: epoch(2) })];
    expect(isPermitted(after(...restarted), 10)).toBe(false);
  });
});

describe('other proxies', () => {
  const start = [metadata(0, 1), leased(10, 0)];
  test('renew the lease from the time of the request', () => {
    expect(endOf(...start, witnessed(1000, 'grants', 700))).toBe(2700);
    expect(endOf(...start, witnessed(9000, 'grants', 8700))).toBe(10_700);
  });

  test('that are down can only extend a lease that is still valid', () => {
    expect(endOf(...start, witnessed(1000, 'extends', 700))).toBe(2700);
    expect(endOf(...start, witnessed(2010, 'extends', 2000))).toBe(2010);
  });
});

describe('a proxy whose partner has failed', () => {
  const alone = [metadata(0, 1), leased(10, 0), leased(500, 400, { isAlone: true }), looked(600)];
  test('serves without coordinators for as long as it runs', () => {
    expect(endOf(...alone, looked(1100), looked(1600), looked(2100))).toBe(4100);
  });

  test.each([
    ['a replica follows one of its masters', [looked(1100, true), looked(1600)], 2600],
    ['a coordinator says so', [leased(700, 0), looked(1100)], 2600],
    ['it did not run for a lease', [looked(90_000), looked(90_500)], 2600],
  ])('stops renewing its own lease when %s', (_, events, end) => {
    expect(endOf(...alone, ...events)).toBe(end);
  });
});

describe('elapsed time', () => {
  const start = startElapsed(1000, 50_000);
  test.each([
    ['both clocks', 1500, 50_500, 1500],
    ['a wall clock that is a little faster', 1500, 50_520, 1500],
    ['a machine that was suspended, whose monotonic clock stood still', 1001, 350_001, 301_001],
    ['a wall clock that was set back', 1500, 10_000, 1500],
  ])('by %s', (_, monotonicMs, wallMs, elapsed) => {
    expect(elapsedMs(passTime(start, monotonicMs, wallMs))).toBe(elapsed);
  });

  test('never decreases', () => {
    const jumped = passTime(start, 1100, 90_100);
    expect(elapsedMs(passTime(jumped, 1200, 50_200))).toBe(elapsedMs(jumped) + 100);
  });
});
