import {
  applyUserChange,
  buildSetCluster,
  NO_USERS,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  USER_LIMITS,
  type ClusterUser,
  type RedisSettings,
  type UserSet,
} from '@undermoon/cluster-meta';
import { err, ok, silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Connector } from '../sockets/connector.ts';
import type { UserEdit } from './change-batch.ts';
import { UserChanges } from './user-changes.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function createUser(name: string, rules = 'on'): ClusterUser {
  return { name, rules, maxConnections: 0, maxCommandsPerSecond: 0 };
}

const add =
  (name: string): UserEdit =>
  (users) =>
    ok([...users, createUser(name)]);

class Fixture {
  installed: readonly ClusterUser[] = [];
  hasCoordinator = true;
  redis: RedisSettings = {};
  readonly clock = { ...systemClock, monotonicMs: () => Date.now() };
  readonly changes = new UserChanges({
    clock: this.clock,
    logger: silentLogger,
    peers: new Connector({ tls: null, logger: silentLogger }),
    installUsers: async (users) => void (this.installed = users),
    listPeers: () => [],
    hasCoordinator: () => this.hasCoordinator,
  });

  /** Delivers metadata. Without `users`, it comes from a coordinator of undermoon 0.6.2. */
  push(cluster: string | null, users?: Partial<UserSet>, epoch = 1): this {
    const command = buildSetCluster({
      address: parseNodeAddress('127.0.0.1:6001')!,
      replicaAddress: null,
      clusterName: parseClusterName(cluster),
      epoch: parseEpoch(epoch)!,
      nodes: [],
      peers: [],
      replicas: null,
      clusterConfig: null,
      users: users && { ...NO_USERS, ...users },
    });
    this.changes.onMetadata({ ...command, config: { ...command.config, redis: this.redis } });
    return this;
  }

  /** Applies the request as the broker does. */
  confirm(): void {
    const request = this.changes.request!;
    const users = applyUserChange(this.changes.stored.users, request);
    this.redis = { ...this.redis, ...request.redis };
    const version = request.version + 1;
    this.push('demo', { version, requestIds: [request.id], users: users.ok ? users.value : [] });
  }
}

test('repeats a superseded change on the new users, and sends one request at a time', async () => {
  const proxy = new Fixture().push('demo', {});
  const { changes } = proxy;
  const first = changes.changeUsers(add('a'));
  const superseded = changes.request;
  expect(superseded).toMatchObject({ version: 0, set: [{ name: 'a' }], remove: [] });
  expect(proxy.push('demo', {}).changes.request).toBe(superseded);
  expect(proxy.installed).toEqual([]);

  proxy.push('demo', { version: 1, users: [createUser('x')] });
  expect(changes.request).toMatchObject({ version: 1, set: [{ name: 'a' }], remove: [] });
  const second = changes.changeUsers(add('b'));
  proxy.push('demo', {
    version: 3,
    requestIds: [changes.request!.id, 'later'],
    users: [createUser('a')],
  });
  expect(await first).toMatchObject({ ok: true });
  expect(changes.request).toMatchObject({ version: 3, set: [{ name: 'b' }] });

  proxy.push('demo', { version: 4 + USER_LIMITS.requestIdsMax });
  expect(await second).toHaveProperty('message', expect.stringContaining('may or may not'));
  expect(changes.request).toBeUndefined();
});

test('withdraws requests that time out, and limits how many can wait', async () => {
  const { changes, clock } = new Fixture().push('demo', {});
  // Fake timers take quadratic time.
  const timers = new Map<() => void, number>();
  clock.after = (delayMs, callback) => {
    timers.set(callback, delayMs);
    return () => void timers.delete(callback);
  };
  const outcomes = Array.from({ length: 4097 }, () => changes.changeUsers(add('a')));
  expect(await outcomes.pop()).toMatchObject({ code: 'TRYAGAIN' });
  for (const [callback, delayMs] of timers) if (delayMs <= 10_000) callback();
  for (const outcome of await Promise.all(outcomes)) {
    expect(outcome).toHaveProperty('message', expect.stringContaining('did not confirm'));
  }
  expect(changes.request).toBeUndefined();
});

test('stores concurrent changes in one request, without the invalid ones', async () => {
  const proxy = new Fixture().push('demo', {});
  const { changes } = proxy;
  const valid = Array.from({ length: 150 }, (_, i) => changes.changeUsers(add(`u${i}`)));
  const invalid = [() => err('ERR', 'syntax'), add('x'.repeat(200))].map((edit) =>
    changes.changeUsers(edit),
  );
  valid.push(
    changes.storeRedisSettings({ hz: '20', save: '' }),
    changes.storeRedisSettings({ hz: '30' }),
  );
  proxy.confirm();
  proxy.confirm();
  expect(changes.request).toBeUndefined();
  for (const outcome of await Promise.all(valid)) expect(outcome.ok).toBe(true);
  expect(await Promise.all(invalid)).toMatchObject([{ message: 'syntax' }, { code: 'ERR' }]);
  expect(proxy.installed).toHaveLength(150);
  expect(proxy.redis).toEqual({ hz: '30', save: '' });
});

test('does not merge the deletion of a user with its re-creation, or exceed the size of a request', () => {
  const proxy = new Fixture().push('demo', {});
  const { changes } = proxy;
  const addLarge =
    (name: string): UserEdit =>
    (users) =>
      ok([...users, createUser(name, `on ~${'k'.repeat(30_000)}`)]);
  for (const edit of [add('a'), () => ok([]), ...['a', 'b', 'c', 'd'].map(addLarge)])
    void changes.changeUsers(edit);
  const names = Array.from({ length: 4 }, () => {
    proxy.confirm();
    return proxy.installed.map(({ name }) => name).join('');
  });
  expect(names).toEqual(['a', '', 'abc', 'abcd']);
});

test('skips changes without effect, unless the broker may have other values', async () => {
  const proxy = new Fixture();
  proxy.redis = { hz: '20' };
  const { changes } = proxy.push('demo', { users: [createUser('a')] });
  const repeat = () =>
    Promise.all([changes.changeUsers(add('a')), changes.storeRedisSettings({ hz: '20' })]);
  const expectRequest = async (): Promise<void> => {
    const outcomes = repeat();
    await vi.advanceTimersByTimeAsync(0);
    expect(changes.request).toMatchObject({ set: [], remove: [] });
    while (changes.request !== undefined) proxy.confirm();
    expect(await outcomes).toMatchObject([{ ok: true }, { ok: true }]);
  };
  expect(await repeat()).toMatchObject([{ ok: true }, { ok: true }]);

  const timedOut = changes.storeRedisSettings({ hz: '30' });
  vi.advanceTimersByTime(10_000);
  expect(await timedOut).toHaveProperty('message', expect.stringMatching(/of the coordinators$/));
  await expectRequest();

  proxy.hasCoordinator = false;
  await expectRequest();
  const unheard = changes.changeUsers(add('b'));
  vi.advanceTimersByTime(10_000);
  expect(await unheard).toHaveProperty('message', expect.stringContaining('No coordinator'));
});

test('keeps a request for its other changes when one of them times out', async () => {
  const proxy = new Fixture().push('demo', {});
  const { changes } = proxy;
  const early = changes.changeUsers(add('a'));
  vi.advanceTimersByTime(5000);
  const late = changes.changeUsers(add('b'));
  const { request } = proxy.push('demo', { version: 1 }).changes;
  vi.advanceTimersByTime(5000);
  expect(await early).toMatchObject({ ok: false });
  expect(changes.request).toBe(request);
  proxy.confirm();
  expect(await late).toMatchObject({ ok: true });
});

test('confirms a change only after the spares have it or have gone silent', async () => {
  const proxy = new Fixture().push('demo', {});
  const { changes } = proxy;
  const spare = parseNodeAddress('127.0.0.1:6002')!;
  for (const end of [
    () => changes.spares.record(spare, parseEpoch(1)!),
    () => vi.advanceTimersByTime(250),
  ]) {
    changes.spares.record(spare, parseEpoch(0)!);
    const onDone = vi.fn<() => void>();
    void changes.changeUsers(add('a')).then(onDone);
    proxy.push('demo', { version: changes.stored.version + 1, requestIds: [changes.request!.id] });
    await vi.advanceTimersByTimeAsync(500);
    expect(onDone).not.toHaveBeenCalled();
    end();
    await vi.advanceTimersByTimeAsync(10);
    expect(onDone).toHaveBeenCalled();
  }
});

test('applies a change locally only in a cluster whose metadata has no users', async () => {
  const proxy = new Fixture();
  expect(await proxy.changes.changeUsers(add('a'))).toMatchObject({ code: 'CLUSTERDOWN' });
  expect(await proxy.push('demo').changes.changeUsers(add('a'))).toMatchObject({ ok: true });
  expect(proxy.push('demo').installed).toEqual([createUser('a')]);
  expect(proxy.push('demo', {}).installed).toEqual([]);
});

test("keeps a cluster's users for a minute after leaving it, but not in another cluster", () => {
  const users = [createUser('a')];
  const proxy = new Fixture().push('demo', { users });
  expect(proxy.push('demo').push(null).installed).toEqual(users);
  vi.advanceTimersByTime(60_000);
  expect(proxy.installed).toEqual([]);
  expect(proxy.push('demo', { users }).push('other').installed).toEqual([]);
});

test('disables a user whose rules it does not understand', () => {
  const proxy = new Fixture().push('demo', {
    users: [createUser('default', 'on nopass +@all -future')],
  });
  expect(proxy.installed).toEqual([createUser('default', 'off resetchannels -@all')]);
});

test('expects spares to reach only the epoch that changed the users', () => {
  const proxy = new Fixture().push('demo', {}, 2);
  expect(proxy.push('demo', {}, 3).changes.changeEpoch).toBe(2);
  expect(proxy.push('demo', { version: 1 }, 4).changes.changeEpoch).toBe(4);
  // Forced metadata can lower the epoch.
  expect(proxy.push('demo', { version: 1 }, 1).changes.changeEpoch).toBe(1);
  expect(proxy.push('other', { version: 1 }, 5).changes.changeEpoch).toBe(5);
});
