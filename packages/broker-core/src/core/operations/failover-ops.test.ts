import assert from 'node:assert/strict';
import { describe, expect, test } from 'vitest';
import {
  addProxyCommand,
  address,
  CheckedStore,
  DEMO,
  EXPANDING_DUMP,
  proxyAt,
  buildStatuses,
  storeWithCluster,
  withRoles,
  forceFailover,
  forceBalance,
} from '../../../test/store-fixture.ts';
import type { BackendStatus } from '../state/proxy-status.ts';
import type { StoreCommand } from '../state/command.ts';
import { emptyStore } from '../state/model.ts';
import { parseDump } from '../state/restore.ts';

/** Builds a forced failover command. */
function forcedFailover(n: number): StoreCommand {
  return forceFailover(proxyAt(n));
}

/** Returns the statuses of all proxies except the failed one. */
function statusesWithout(
  { state }: CheckedStore,
  n: number,
  change?: Parameters<typeof buildStatuses>[1],
): ReturnType<typeof buildStatuses> {
  return buildStatuses(state, change).filter(({ proxy }) => proxy !== proxyAt(n));
}

/** Runs an unforced failover and returns its result code. The other proxies are healthy except for `change`. */
function runFailover(
  store: CheckedStore,
  n: number,
  change?: Parameters<typeof buildStatuses>[1],
): string | null {
  const statuses = statusesWithout(store, n, change);
  return store.code({
    kind: 'failover',
    address: proxyAt(n),
    node: null,
    statuses,
    isForced: false,
  });
}

/** Returns a store with a running expansion on the proxies 10.0.1.1 to 10.0.1.4. */
function expandingStore(): CheckedStore {
  const parsed = parseDump(EXPANDING_DUMP);
  assert(parsed.ok);
  return new CheckedStore(parsed.value);
}

function taskEpochs(store: CheckedStore): number[] {
  return store.cluster.migrations.map(({ epoch }) => epoch);
}

describe('failover of a member', () => {
  test("ignores a coordinator's request that arrives after the proxy has registered again", () => {
    const store = storeWithCluster(2, 4);
    store.step(forcedFailover(1));
    expect(store.code(addProxyCommand(1))).toBe('ALREADY_EXISTED');
    const request: StoreCommand = {
      kind: 'failover',
      address: proxyAt(1),
      node: null,
      statuses: statusesWithout(store, 1),
      isForced: false,
      onlyIfDown: true,
    };
    store.step(request);
    expect([...store.state.failedProxies]).toEqual([]);
    store.report(1);
    store.step(request);
    expect([...store.state.failedProxies]).toEqual([proxyAt(1)]);
  });

  test('switches the roles, replaces the proxy and returns the replacement', () => {
    const store = storeWithCluster(3, 4);
    expect(store.epochs).toEqual([4, 4]);
    store.report(1);
    const step = store.step(forcedFailover(1));
    expect(step.outcome).toEqual({ ok: true, value: proxyAt(3) });
    expect(store.chunk()).toMatchObject({
      rolePosition: 'SecondChunkMaster',
      proxyAddresses: [proxyAt(3), proxyAt(2)],
      hosts: ['host-3', 'host-2'],
      nodeAddresses: ['10.0.0.3:7001', '10.0.0.3:7002', '10.0.0.2:7001', '10.0.0.2:7002'],
    });
    // Four from the setup, and one each for the report, the role switch and the replacement.
    expect(store.epochs).toEqual([7, 7]);
    expect([...store.state.failedProxies]).toEqual([proxyAt(1)]);
    expect(store.state.failures.size).toBe(0);
    expect(store.state.proxies.get(proxyAt(1))?.cluster).toBeNull();
    expect(store.state.proxies.get(proxyAt(3))?.cluster).toBe(DEMO);
    expect(step.events.map((event) => event.kind)).toEqual([
      'replica-promoted',
      'proxy-failed',
      'proxy-replaced',
    ]);
  });

  test.each([
    { n: 1, position: 'SecondChunkMaster' },
    { n: 2, position: 'FirstChunkMaster' },
  ])('switches the roles of half $n even without a spare proxy', ({ n, position }) => {
    const store = storeWithCluster(2, 4);
    expect(store.code(forcedFailover(n))).toBe('NO_AVAILABLE_RESOURCE');
    expect(store.chunk().rolePosition).toBe(position);
    expect([...store.state.failedProxies]).toEqual([proxyAt(n)]);
  });

  test('does not bump the epoch when repeated', () => {
    const store = storeWithCluster(2, 4);
    store.report(1);
    store.run(forcedFailover(1));
    const { state } = store;
    for (let i = 0; i < 5; i++) expect(store.code(forcedFailover(1))).toBe('NO_AVAILABLE_RESOURCE');
    expect(store.state).toBe(state);
  });

  test('never puts the replacement on the host of the survivor', () => {
    const store = new CheckedStore();
    for (const [i, host] of ['a', 'b', 'b', 'b'].entries())
      store.must(addProxyCommand(i + 1, host));
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    expect(store.chunk().hosts).toEqual(['b', 'a']);
    // The only free proxy is on host b, with the survivor.
    expect(store.code(forcedFailover(1))).toBe('NO_AVAILABLE_RESOURCE');
    store.must(addProxyCommand(5, 'a'));
    expect(store.chunk().proxyAddresses).toEqual([proxyAt(2), proxyAt(5)]);
  });

  test("uses the failed proxy's host only if there is no third host", () => {
    const store = new CheckedStore();
    for (const [i, host] of ['a', 'b', 'a', 'c'].entries())
      store.must(addProxyCommand(i + 1, host));
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    expect(store.chunk().hosts).toEqual(['a', 'b']);
    store.must(forcedFailover(1));
    expect(store.chunk().hosts).toEqual(['c', 'b']);
    store.must(forcedFailover(4));
    expect(store.chunk().hosts).toEqual(['a', 'b']);
  });

  test('rejects an unknown proxy and changes nothing', () => {
    const store = storeWithCluster(2, 4);
    const { state } = store;
    expect(store.code(forcedFailover(9))).toBe('PROXY_NOT_FOUND');
    expect(store.state).toBe(state);
  });

  test('works without failure reports, for planned maintenance', () => {
    const store = storeWithCluster(3, 4);
    expect(store.run(forcedFailover(2))).toEqual({ ok: true, value: proxyAt(3) });
    expect(store.chunk().rolePosition).toBe('FirstChunkMaster');
  });
});

describe('both halves down', () => {
  test('keeps the roles, whichever half is failed over', () => {
    const store = storeWithCluster(4, 4);
    store.report(1);
    store.report(2);
    const { clusters } = store.state;
    for (let i = 0; i < 3; i++) {
      expect(runFailover(store, 1, () => null)).toBe('FAILOVER_BLOCKED');
      expect(runFailover(store, 2, () => null)).toBe('FAILOVER_BLOCKED');
    }
    expect(store.state.clusters).toBe(clusters);
  });

  test('promotes the first half to return only if its replicas are in sync', () => {
    const store = storeWithCluster(2, 4);
    store.report(1);
    store.report(2);
    expect(runFailover(store, 1, () => null)).toBe('FAILOVER_BLOCKED');
    // Its proxy has restarted and has not yet seen the replica sync.
    expect(runFailover(store, 1, () => ({ hasSynced: false }))).toBe('FAILOVER_BLOCKED');
    expect(store.code(addProxyCommand(2))).toBe('ALREADY_EXISTED');
    expect(store.chunk().rolePosition).toBe('Normal');
    expect(runFailover(store, 1)).toBe('NO_AVAILABLE_RESOURCE');
    expect(store.chunk().rolePosition).toBe('SecondChunkMaster');
  });

  test('promotes a previously failed half that returns with in-sync replicas', () => {
    const store = storeWithCluster(2, 4);
    store.run(forcedFailover(1));
    store.report(2);
    expect([...store.state.failedProxies]).toEqual([proxyAt(1)]);
    expect(runFailover(store, 2)).toBe('NO_AVAILABLE_RESOURCE');
    expect(store.chunk().rolePosition).toBe('FirstChunkMaster');
    // It hosts the only masters, so an empty proxy must not replace it.
    expect([...store.state.failedProxies]).toEqual([proxyAt(2)]);
    store.must(addProxyCommand(3));
    expect(store.chunk().proxyAddresses).toEqual([proxyAt(1), proxyAt(3)]);
  });

  test('does not replace a half with an empty proxy while the other half is down', () => {
    const store = storeWithCluster(2, 4);
    store.run(forcedFailover(1));
    store.report(2);
    store.must(addProxyCommand(3));
    expect(store.code(forcedFailover(1))).toBe('NO_AVAILABLE_RESOURCE');
    expect(store.chunk().proxyAddresses).toEqual([proxyAt(1), proxyAt(2)]);
    // The survivor is back. Once its report expires, the replacement happens immediately.
    store.pass(60);
    store.must({ kind: 'purge-failures' });
    expect(store.chunk().proxyAddresses).toEqual([proxyAt(3), proxyAt(2)]);
  });

  test('pending replacements never switch roles', () => {
    const store = storeWithCluster(3, 4);
    // A state that a broker with different rules could have written.
    store.state = { ...store.state, failedProxies: new Set([proxyAt(1)]) };
    store.must({ kind: 'purge-failures' });
    expect(store.chunk()).toMatchObject({
      rolePosition: 'Normal',
      proxyAddresses: [proxyAt(1), proxyAt(2)],
    });
  });
});

describe('pending replacements', () => {
  test.each<{ what: string; happens: (store: CheckedStore) => void }>([
    { what: 'a new proxy', happens: (store) => store.must(addProxyCommand(9)) },
    {
      what: 'a failed proxy that registers again',
      happens: (store) => expect(store.code(addProxyCommand(9))).toBe('ALREADY_EXISTED'),
    },
    {
      what: 'a proxy whose report ran out',
      happens: (store) => {
        store.pass(60);
        store.must({ kind: 'purge-failures' });
      },
    },
    {
      what: 'a proxy of a deleted cluster',
      happens: (store) => store.must({ kind: 'delete-cluster', name: DEMO }),
    },
  ])('are retried after $what', ({ what, happens }) => {
    const store = storeWithCluster(2, 4);
    if (what.includes('failed')) {
      store.must(addProxyCommand(9));
      store.report(9);
      store.must(forcedFailover(9));
    } else if (what.includes('report')) {
      store.must(addProxyCommand(9));
      store.report(9);
    } else if (what.includes('deleted')) {
      // Two clusters with one chunk each. `demo`, on proxies 1 and 2, is the one that gets deleted.
      store.must(addProxyCommand(11));
      store.must(addProxyCommand(12));
      store.must({ kind: 'create-cluster', name: 'other' as typeof DEMO, nodeNumber: 4 });
      expect(store.code(forcedFailover(11))).toBe('NO_AVAILABLE_RESOURCE');
      happens(store);
      const other = store.state.clusters.get('other' as typeof DEMO);
      expect(other?.proxies).toEqual([proxyAt(1), proxyAt(12)]);
      return;
    }
    expect(store.code(forcedFailover(1))).toBe('NO_AVAILABLE_RESOURCE');
    happens(store);
    expect(store.chunk().proxyAddresses).toEqual([proxyAt(9), proxyAt(2)]);
    expect(store.state.proxies.get(proxyAt(1))?.cluster).toBeNull();
  });

  test('are cancelled when the failed proxy registers again, which stays a replica', () => {
    const store = storeWithCluster(2, 4);
    store.run(forcedFailover(1));
    expect(store.code(addProxyCommand(1))).toBe('ALREADY_EXISTED');
    expect(store.state.failedProxies.size).toBe(0);
    store.must(addProxyCommand(3));
    expect(store.chunk()).toMatchObject({
      proxyAddresses: [proxyAt(1), proxyAt(2)],
      rolePosition: 'SecondChunkMaster',
    });
  });

  test('are processed in address order', () => {
    const store = storeWithCluster(4, 8);
    const [first, second] = [store.chunk(0).proxyAddresses[0], store.chunk(1).proxyAddresses[0]];
    for (const failed of [second, first]) store.run(forceFailover(failed));
    expect(store.state.failedProxies.size).toBe(2);
    store.must(addProxyCommand(5));
    expect(store.state.proxies.get(first)?.cluster).toBeNull();
    expect(store.state.proxies.get(second)?.cluster).toBe(DEMO);
    store.must(addProxyCommand(6));
    expect(store.state.proxies.get(second)?.cluster).toBeNull();
  });
});

describe('failover of a free proxy', () => {
  test('marks a reported proxy as failed without bumping the epoch', () => {
    const store = storeWithCluster(3, 4);
    store.report(3);
    const epochs = store.epochs;
    expect(store.run(forcedFailover(3))).toEqual({ ok: true, value: null });
    expect([...store.state.failedProxies]).toEqual([proxyAt(3)]);
    expect(store.state.failures.size).toBe(0);
    expect(store.epochs).toEqual(epochs);
  });

  test('lets a proxy that was slow to start join the first cluster as soon as it responds', () => {
    const store = new CheckedStore();
    for (const n of [1, 2]) store.must(addProxyCommand(n));
    store.report(1, 'c1');
    store.must({
      kind: 'failover',
      address: proxyAt(1),
      node: null,
      statuses: [],
      isForced: false,
      onlyIfDown: true,
    });
    store.must({ kind: 'withdraw-report', address: proxyAt(1), reporterId: 'c1' });
    expect(store.run({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 }).ok).toBe(true);
  });

  test('ignores a proxy that has registered again in the meantime', () => {
    const store = storeWithCluster(3, 4);
    store.report(3);
    expect(store.code(addProxyCommand(3))).toBe('ALREADY_EXISTED');
    const { state } = store;
    expect(store.run(forcedFailover(3))).toEqual({ ok: true, value: null });
    expect(store.state).toBe(state);
  });

  test('keeps a just-replaced proxy marked as failed', () => {
    const store = storeWithCluster(3, 4);
    store.must(forcedFailover(1));
    store.report(1);
    store.must(forcedFailover(1));
    expect([...store.state.failedProxies]).toEqual([proxyAt(1)]);
    expect(store.state.failures.size).toBe(0);
  });
});

describe('ordered mode', () => {
  function orderedStore(): CheckedStore {
    const store = new CheckedStore(emptyStore(true));
    for (let n = 1; n <= 3; n++) store.must(addProxyCommand(n, `pod-${n}`, n - 1));
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    return store;
  }

  test('only switches the roles, once', () => {
    const store = orderedStore();
    expect(store.run(forcedFailover(1))).toEqual({ ok: true, value: null });
    expect(store.chunk()).toMatchObject({
      rolePosition: 'SecondChunkMaster',
      proxyAddresses: [proxyAt(1), proxyAt(2)],
    });
    expect(store.state.failedProxies.size).toBe(0);
    const { state } = store;
    expect(store.run(forcedFailover(1))).toEqual({ ok: true, value: null });
    expect(store.state).toBe(state);
  });

  test('does not switch roles without an in-sync replica', () => {
    const store = orderedStore();
    expect(runFailover(store, 1, () => ({ hasSynced: false }))).toBe('FAILOVER_BLOCKED');
    expect(store.chunk().rolePosition).toBe('Normal');
    expect(runFailover(store, 1)).toBeNull();
    expect(store.chunk().rolePosition).toBe('SecondChunkMaster');
  });
});

describe('running migrations', () => {
  const first = address('10.0.1.1:6001');
  const second = address('10.0.1.2:6001');

  test('get a new epoch only if their master changed', () => {
    const store = expandingStore();
    store.run(forceFailover(first));
    expect(store.epochs).toEqual([8, 8]);
    expect(taskEpochs(store)).toEqual([8, 7]);
  });

  test('also get a new epoch if the destination changed', () => {
    const store = expandingStore();
    store.run(forceFailover(address('10.0.1.4:6001')));
    expect(taskEpochs(store)).toEqual([7, 8]);
  });

  test('get a new epoch in both parts when the masters change sides', () => {
    const store = expandingStore();
    store.run(forceFailover(first));
    expect(store.code({ ...addProxyCommand(1), address: first } as StoreCommand)).toBe(
      'ALREADY_EXISTED',
    );
    store.run(forceFailover(second));
    expect(store.chunk(0).rolePosition).toBe('FirstChunkMaster');
    expect(taskEpochs(store)).toEqual([10, 10]);
  });

  test('do not restart with a repeated failover', () => {
    const store = expandingStore();
    store.run(forceFailover(first));
    store.run(forceFailover(first));
    expect(taskEpochs(store)).toEqual([8, 7]);
  });

  test('get a new epoch when masters are balanced', () => {
    const store = expandingStore();
    store.state = withRoles(store.state, 0, 'SecondChunkMaster');
    store.must(forceBalance(DEMO));
    expect(store.chunk(0).rolePosition).toBe('Normal');
    expect(taskEpochs(store)).toEqual([8, 7]);
  });
});

test('does not replace the proxy that has the only copy of an unreachable master', () => {
  const store = storeWithCluster(3, 4);
  store.report(1);
  // The partner has an in-sync replica of proxy 1's master, but cannot reach its own master.
  const missed = (status: BackendStatus) =>
    status.master === null && status.node.startsWith('10.0.0.2') ? { isUp: false } : {};
  expect(runFailover(store, 1, missed)).toBeNull();
  expect(store.chunk()).toMatchObject({
    rolePosition: 'SecondChunkMaster',
    proxyAddresses: [proxyAt(1), proxyAt(2)],
  });
  const { state } = store;
  const again = { kind: 'failover', address: proxyAt(1), node: null, isForced: false } as const;
  expect(store.run({ ...again, statuses: buildStatuses(state, missed) })).toMatchObject({
    reason: 'ONLY_COPY',
  });
  expect(store.state).toBe(state);
  expect(store.run({ ...again, statuses: buildStatuses(state) })).toEqual({
    ok: true,
    value: proxyAt(3),
  });
});

describe('balance', () => {
  const balance = forceBalance(DEMO);
  const checked = { kind: 'balance', name: DEMO, isForced: false } as const;

  test('puts masters on both halves again', () => {
    const store = storeWithCluster(3, 4);
    store.must(forcedFailover(1));
    store.must(balance);
    expect(store.chunk().rolePosition).toBe('Normal');
  });

  test('changes nothing, not even the epoch, if there is nothing to do', () => {
    const store = storeWithCluster(2, 4);
    const { state } = store;
    store.must(balance);
    expect(store.state).toBe(state);
  });

  test.each(['failed', 'reported'])('skips chunks with a %s half', (what) => {
    const store = storeWithCluster(2, 4);
    store.run(forcedFailover(1));
    if (what === 'reported') {
      store.run(addProxyCommand(1));
      store.report(1);
    }
    store.must(balance);
    expect(store.chunk().rolePosition).toBe('SecondChunkMaster');
  });

  test('skips and reports replicas that are not in sync', () => {
    const store = storeWithCluster(6, 8);
    store.must(forcedFailover(1));
    const [first, second] = [store.chunk(0), store.chunk(1)];
    const moved = first.rolePosition === 'Normal' ? second : first;
    expect(moved.rolePosition).toBe('SecondChunkMaster');
    const { state } = store;
    const [promoted] = moved.nodeAddresses;
    const behind = buildStatuses(state, ({ node }) =>
      node === promoted ? { isLinked: false } : {},
    );
    expect(store.run({ ...checked, statuses: behind })).toMatchObject({
      ok: false,
      code: 'PROXY_NOT_SYNC',
      message: expect.stringContaining(promoted) as string,
    });
    expect(store.state).toBe(state);
    store.must({ ...checked, statuses: buildStatuses(state) });
    expect(store.chunk(0).rolePosition).toBe('Normal');
    expect(store.chunk(1).rolePosition).toBe('Normal');
  });

  test('rejects an unknown cluster', () => {
    expect(new CheckedStore().code(balance)).toBe('CLUSTER_NOT_FOUND');
  });
});
