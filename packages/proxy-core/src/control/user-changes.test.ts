import {
  buildSetCluster,
  NO_USERS,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  USER_LIMITS,
  type ClusterUser,
  type UserSet,
} from '@undermoon/cluster-meta';
import { ok, silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Connector } from '../sockets/connector.ts';
import { UserChanges, type UserEdit } from './user-changes.ts';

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
  readonly changes = new UserChanges({
    clock: { ...systemClock, monotonicMs: () => Date.now() },
    logger: silentLogger,
    peers: new Connector({ tls: null, logger: silentLogger }),
    installUsers: async (users) => void (this.installed = users),
    listPeers: () => [],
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
    this.changes.onMetadata(command);
    return this;
  }
}

test('repeats a superseded change on the new users, and sends one request at a time', async () => {
  const proxy = new Fixture().push('demo', {});
  const { changes } = proxy;
  const [first, second] = [changes.changeUsers(add('a')), changes.changeUsers(add('b'))];
  const superseded = changes.request;
  expect(superseded).toMatchObject({ version: 0, set: [{ name: 'a' }], remove: [] });
  expect(proxy.push('demo', {}).changes.request).toBe(superseded);
  expect(proxy.installed).toEqual([]);

  proxy.push('demo', { version: 1, users: [createUser('x')] });
  expect(changes.request).toMatchObject({ version: 1, set: [{ name: 'a' }], remove: [] });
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
  const { changes } = new Fixture().push('demo', {});
  const outcomes = Array.from({ length: 257 }, () => changes.changeUsers(add('a')));
  expect(await outcomes.pop()).toMatchObject({ code: 'TRYAGAIN' });
  vi.advanceTimersByTime(10_000);
  for (const outcome of await Promise.all(outcomes)) {
    expect(outcome).toHaveProperty('message', expect.stringContaining('did not confirm'));
  }
  expect(changes.request).toBeUndefined();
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
