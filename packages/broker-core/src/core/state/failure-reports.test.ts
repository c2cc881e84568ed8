import { describe, expect, test } from 'vitest';
import { addProxyCommand, CheckedStore, proxyAt } from '../../../test/store-fixture.ts';
import { REPORTERS_MAX, reportedProxies } from './failure-reports.ts';
import { emptyStore } from './model.ts';

function createStore(proxyCount: number, failureQuorum = 1): CheckedStore {
  const store = new CheckedStore(emptyStore(false), { failureQuorum });
  for (let n = 1; n <= proxyCount; n++) store.must(addProxyCommand(n));
  return store;
}

const listed = (store: CheckedStore): string[] => reportedProxies(store.state, store.context);

describe('failure reports', () => {
  test('are listed sorted once enough reporters agree', () => {
    const store = createStore(3, 2);
    store.report(3, 'r1');
    store.report(1, 'r1');
    expect(listed(store)).toEqual([]);
    store.report(3, 'r1');
    expect(listed(store)).toEqual([]);
    store.report(3, 'r2');
    store.report(1, 'r3');
    expect(listed(store)).toEqual([proxyAt(1), proxyAt(3)]);
  });

  test.each([
    { age: 59, expected: [proxyAt(1)] },
    { age: 60, expected: [] },
    { age: -59, expected: [proxyAt(1)] },
    { age: -60, expected: [] },
  ])('of age $age s', ({ age, expected }) => {
    const store = createStore(1);
    store.report(1);
    store.pass(age);
    expect(listed(store)).toEqual(expected);
  });

  test('are renewed when repeated', () => {
    const store = createStore(1);
    store.report(1);
    store.pass(40);
    store.report(1);
    store.pass(40);
    expect(listed(store)).toEqual([proxyAt(1)]);
    store.pass(20);
    expect(listed(store)).toEqual([]);
  });

  test('can be withdrawn without affecting other reporters', () => {
    const store = createStore(2, 2);
    const withdraw = { kind: 'withdraw-report', address: proxyAt(1), reporterId: 'r1' } as const;
    store.must(withdraw);
    store.report(1, 'r1');
    const { globalEpoch } = store.state;
    store.must(withdraw);
    store.report(1, 'r2');
    expect(listed(store)).toEqual([]);
    store.report(1, 'r1');
    expect(listed(store)).toEqual([proxyAt(1)]);
    store.must(withdraw);
    store.must({ ...withdraw, reporterId: 'r2' });
    expect(store.state.failures.size).toBe(0);
    // Only the two new reports bumped the epoch.
    expect(store.state.globalEpoch).toBe(globalEpoch + 2);
    expect(store.code({ ...withdraw, address: proxyAt(3) })).toBe('PROXY_NOT_FOUND');
  });

  test('count only from active reporters, if those are known', () => {
    const store = createStore(2, 2);
    for (const reporter of ['gone', 'r1', 'r2']) store.report(1, reporter);
    store.report(2, 'gone');
    store.report(2, 'r1');
    expect(listed(store)).toEqual([proxyAt(1), proxyAt(2)]);
    store.context = { ...store.context, reporters: ['r1', 'r2'] };
    expect(listed(store)).toEqual([proxyAt(1)]);
  });

  test('about unknown addresses are rejected and change nothing', () => {
    const store = createStore(1);
    const { state } = store;
    const report = { kind: 'report-failure', address: proxyAt(2), reporterId: 'r' } as const;
    expect(store.code(report)).toBe('PROXY_NOT_FOUND');
    expect(store.state).toBe(state);
  });

  test('are purged by any mutation once expired', () => {
    const store = createStore(2);
    store.report(1);
    store.report(2, 'r2');
    store.pass(60);
    store.must(addProxyCommand(3));
    expect(store.state.failures.size).toBe(0);
  });

  test('expire individually', () => {
    const store = createStore(1);
    store.report(1, 'r1');
    store.pass(30);
    store.report(1, 'r2');
    store.pass(30);
    store.must({ kind: 'purge-failures' });
    expect([...(store.state.failures.get(proxyAt(1))?.reports.keys() ?? [])]).toEqual(['r2']);
  });

  test('are limited to the most recent reporters', () => {
    const store = createStore(1);
    for (let i = 0; i <= REPORTERS_MAX; i++) {
      store.pass(i === 1 ? 1 : 0);
      store.report(1, `r${i}`);
    }
    const reports = store.state.failures.get(proxyAt(1))?.reports;
    expect(reports?.size).toBe(REPORTERS_MAX);
    expect(reports?.has('r0')).toBe(false);
    expect(reports?.has(`r${REPORTERS_MAX}`)).toBe(true);
  });

  test('are removed with the proxy', () => {
    const store = createStore(1);
    store.report(1);
    store.must({ kind: 'remove-proxy', address: proxyAt(1) });
    expect(store.state.failures.size).toBe(0);
    expect(store.code({ kind: 'remove-proxy', address: proxyAt(1) })).toBe('PROXY_NOT_FOUND');
  });

  test('are still required with a quorum of zero', () => {
    const store = createStore(2, 0);
    store.report(1);
    expect(listed(store)).toEqual([proxyAt(1)]);
  });
});
