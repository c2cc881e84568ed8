import { systemClock } from '@undermoon/runtime/node';
import { expect, onTestFinished, test, vi } from 'vitest';
import { findWrongClocks, planLinks } from '../src/core/state/link-plan.ts';
import { emptyStore } from '../src/core/state/model.ts';
import { resolveOptions } from '../src/options.ts';
import { memoryStorage } from '../src/persistence/meta-storage.ts';
import { LinkSurvey } from '../src/surveys/link-survey.ts';
import type { StoredProxy } from '@undermoon/broker-api';
import {
  addProxyCommand,
  address,
  buildStatuses,
  proxyAt,
  storeWithCluster,
} from './store-fixture.ts';

const proxies = Array.from({ length: 100 }, (_, index): StoredProxy => ({
  proxyAddress: address(`h${index}:6001`),
  nodeAddresses: Array.from({ length: 8 }, (__, port) => address(`h${index}:${7000 + port}`)),
  host: `h${index}`,
  index,
  cluster: null,
  zone: null,
  weight: 1,
  replicaAddress: null,
  isDrained: false,
  needsRecovery: false,
}));
const state = {
  ...emptyStore(false),
  proxies: new Map(proxies.map((proxy) => [proxy.proxyAddress, proxy])),
};

test('a proxy checks a bounded sample, and in turn every port and server', () => {
  const plans = Array.from({ length: 66 }, (_, round) =>
    planLinks(state, proxies[7]!, { round, sampleSize: 3, getStandaloneAddress: () => null }),
  );
  expect(new Set(plans.map(({ length }) => length))).toEqual(new Set([8 + 3 * 6]));
  expect(new Set(plans.flat().map((target) => target.address)).size).toBe(8 + 99 * 10);
});

test('readers cannot make the proxies open more than 20 connections per second', async () => {
  let now = 0;
  let linkCount = 0;
  const small = { ...state, proxies: new Map([...state.proxies].slice(0, 10)) };
  const options = { ...resolveOptions({}), storage: memoryStorage() };
  const survey = new LinkSurvey({
    ...options,
    // No timer fires, so only the first of the periodic checks runs.
    clock: { ...options.clock, monotonicMs: () => now, after: () => () => undefined },
    proxyGateway: {
      ...options.proxyGateway,
      checkLinks: async (proxy, targets) => {
        if (proxy === 'h0:6001') linkCount += targets.length;
        return { error: null };
      },
    },
    getState: () => small,
    getMembers: () => [],
    getName: () => 'broker',
    isLeader: () => true,
  });
  void survey.run();
  for (; now < 60_000; now += 1000) await survey.refresh();
  survey.stop();
  expect(linkCount).toBeGreaterThan(600);
  expect(linkCount).toBeLessThanOrEqual(1200);
});

test('a new proxy brings the next check forward, but a change of roles does not', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const store = storeWithCluster(2, 4);
  let checkCount = 0;
  const options = { ...resolveOptions({}), storage: memoryStorage() };
  const survey = new LinkSurvey({
    ...options,
    clock: { ...systemClock, monotonicMs: () => Date.now() },
    proxyGateway: {
      ...options.proxyGateway,
      checkLinks: async (proxy) => {
        if (proxy === proxyAt(2)) checkCount++;
        return { error: null };
      },
    },
    getState: () => store.state,
    getMembers: () => [],
    getName: () => 'broker',
    isLeader: () => true,
  });
  onTestFinished(() => survey.stop());
  const countChecks = (ms: number) => vi.advanceTimersByTimeAsync(ms).then(() => checkCount);
  void survey.run();

  store.must({ kind: 'drain', address: proxyAt(1), statuses: buildStatuses(store.state) });
  expect(await countChecks(10_000)).toBe(1);
  store.must(addProxyCommand(3));
  expect(await countChecks(2000)).toBe(2);
  expect(await countChecks(25_000)).toBe(2);
  expect(await countChecks(6000)).toBe(3);
});

test.each([
  [[0, 0, 5000], [5000]],
  [[0, 5000, 5000], [-5000]],
  [[0, -5000], [-5000]],
  [[0, 1500, -1500], []],
])('of the clocks %j, those with the offsets %j are wrong', (offsets, wrong) => {
  const clocks = offsets.map((offsetMs) => ({ kind: 'proxy', name: 'p', offsetMs }) as const);
  expect(findWrongClocks(clocks).map(({ offsetMs }) => offsetMs)).toEqual(wrong);
});
