import { mkdtempSync, readdirSync, readFileSync, rmSync, cpSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { hashPassword } from '@undermoon/acl/internal';
import { metaStoreToJson } from '@undermoon/broker-api';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { META_STORE_VERSIONS } from '@undermoon/broker-api/internal';
import {
  NO_USERS,
  USER_LIMITS,
  type ClusterUser,
  type DocumentUsers,
  type NodeAddress,
  type UserRequest,
} from '@undermoon/cluster-meta';
import { expect, onTestFinished, test } from 'vitest';
import type { BrokerOptions } from '../src/options.ts';
import { addProxies, startBroker, type RunningBroker } from './http-fixture.ts';
import {
  buildRoleReports,
  clusterName,
  DEMO,
  epoch,
  proxyAt,
  storeWithCluster,
} from './store-fixture.ts';

const HASH = hashPassword('s3cret');

function createUser(name: string, rules = `on #${HASH} resetchannels -@all`): ClusterUser {
  return { name, rules, maxConnections: 0, maxCommandsPerSecond: 0 };
}

/** Starts a broker with cluster demo on proxies 1 and 2, and four free proxies. */
async function startWithCluster(options: BrokerOptions = {}): Promise<RunningBroker> {
  const running = await startBroker(options);
  const client = createBrokerClient({ brokers: [running.broker.address], token: 'admin-token' });
  onTestFinished(() => client.close());
  const own = options.token === undefined ? running.client : client;
  await addProxies(own, 6);
  await own.createCluster(DEMO, { nodeNumber: 4 });
  return { ...running, client: own };
}

test('applies rules on top of the current ones, also during a migration', async () => {
  const { client } = await startWithCluster();
  await client.addNodes(DEMO, 4);
  await client.expandCluster(DEMO);
  const migrations = await client.migrations(DEMO);
  const name = 'app/é?1';
  await client.setUser(DEMO, name, { rules: ['on', '>s3cret'], maxConnections: 5 });
  const { version, user } = await client.setUser(DEMO, name, { rules: ['+get'] });
  expect(user).toEqual({
    ...createUser(name, `on #${HASH} resetchannels -@all +get`),
    maxConnections: 5,
  });
  expect((await client.proxy(proxyAt(1)))?.users).toEqual({
    version,
    requestIds: [],
    users: [user],
  });
  expect(await client.migrations(DEMO)).toEqual(migrations);

  const before = await client.epoch();
  expect(await client.setUser(DEMO, name, { rules: ['+get'] })).toEqual({ version, user });
  expect(await client.epoch()).toBe(before);

  await client.deleteCluster(DEMO);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  expect(await client.users(DEMO)).toEqual({ version: 0, users: [] });
});

test('loses none of several concurrent changes to one user', async () => {
  const { client } = await startWithCluster();
  const rules = ['~a', '~b', '~c', '~d', '~e'];
  await Promise.all(rules.map((rule) => client.setUser(DEMO, 'app', { rules: [rule] })));
  const { user } = await client.user(DEMO, 'app');
  expect(user.rules.split(' ')).toEqual(expect.arrayContaining(rules));
});

test('the first change to default must replace its unknown password, and keeps its permissions', async () => {
  const { client } = await startWithCluster();
  for (const rules of [['>s3cret'], ['-flushall']]) {
    await expect(client.setUser(DEMO, 'default', { rules })).rejects.toMatchObject({
      code: 'DEFAULT_PASSWORD_UNKNOWN',
    });
  }
  await client.setUser(DEMO, 'default', { rules: ['resetpass', '>s3cret'] });
  const { user } = await client.setUser(DEMO, 'default', { rules: ['-flushall'] });
  expect(user.rules).toBe(`on #${HASH} ~* &* +@all -flushall`);
});

test('survives a crash, and writes no password to any file and no hash to the audit log', async () => {
  const root = mkdtempSync(path.join(tmpdir(), 'undermoon-users-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [directory, copy] = [path.join(root, 'a'), path.join(root, 'b')];
  const { client, ask, clock } = await startWithCluster({
    storage: { kind: 'file', path: path.join(directory, 'metadata') },
  });
  await client.setUser(DEMO, 'app', { rules: ['on', '>s3cret'] });
  await client.setUser(DEMO, 'app', { rules: ['+get'] });
  await client.setUser(DEMO, 'gone', { rules: [] });
  await client.deleteUser(DEMO, 'gone');
  await client.relayUserRequest(proxyAt(1), createRequest(4, clock.now()));
  await expect(client.setUser(DEMO, 'app', { rules: ['>s3cret', '+nope'] })).rejects.toMatchObject({
    code: 'INVALID_USER',
  });

  const audit = (await ask('GET', '/api/v3/audit')).text;
  expect(audit).toContain('"user=gone"');
  expect(audit).toContain('"change=set user=relayed"');
  expect(audit).not.toMatch(new RegExp(`s3cret|${HASH}`));
  // A copy of the files of a running broker is what a crash leaves behind.
  cpSync(directory, copy, { recursive: true, filter: (file) => !file.endsWith('.lock') });
  const files = readdirSync(copy).map((file) => readFileSync(path.join(copy, file), 'latin1'));
  expect(files.join()).toContain(HASH);
  expect(files.join()).not.toContain('s3cret');
  const restarted = await startBroker({
    storage: { kind: 'file', path: path.join(copy, 'metadata') },
  });
  expect(await restarted.client.cluster(DEMO)).toEqual(await client.cluster(DEMO));
});

test('shows hashes only to an administrator, and does not restore a redacted dump', async () => {
  const { client, ask } = await startWithCluster({ token: 'admin-token' });
  await client.setUser(DEMO, 'app', { rules: ['>s3cret'] });
  const admin = { authorization: 'Bearer admin-token' };
  const token = await client.createToken('reader', { role: 'read', clusters: null });
  const reader = { authorization: `Bearer ${token}` };
  for (const route of ['clusters/meta/demo', `proxies/meta/${proxyAt(1)}`]) {
    const get = (headers: Record<string, string>) =>
      ask('GET', `/api/v3/${route}`, undefined, headers);
    const full = await get(admin);
    const redacted = await get({ ...reader, 'if-none-match': full.headers.get('etag')! });
    expect(redacted.text).toContain('"users":"redacted"');
    expect(redacted.text).not.toContain(HASH);
    expect(
      (await get({ ...admin, 'if-none-match': redacted.headers.get('etag')! })).text,
    ).toContain(HASH);
  }
  for (const route of ['metadata', 'clusters/users/demo', 'clusters/users/demo/app']) {
    expect((await ask('GET', `/api/v3/${route}`, undefined, reader)).status).toBe(403);
  }
  const dump = (await ask('GET', '/api/v3/topology', undefined, reader)).json;
  await expect(
    client.restoreMetadata({ ...(dump as object), version: META_STORE_VERSIONS[0] }),
  ).rejects.toThrow(/users are redacted/);
});

function createRequest(
  version: number,
  nowMs: number,
  changes: Partial<UserRequest> = {},
): UserRequest {
  const expiresAt = nowMs / 1000 + 30;
  return {
    id: `id-${version}`,
    cluster: DEMO,
    version,
    expiresAt,
    set: [createUser('relayed')],
    remove: [],
    ...changes,
  };
}

test("the timeline and the audit log name the Redis settings that a proxy's request changes", async () => {
  const { client, clock, ask } = await startWithCluster();
  const redis = { 'notify-keyspace-events': 'KEA', maxmemory: '1gb' };
  await client.relayUserRequest(proxyAt(1), createRequest(0, clock.now(), { set: [], redis }));
  const secret = createRequest(1, clock.now(), { set: [], redis: { requirepass: 's3cret' } });
  await expect(client.relayUserRequest(proxyAt(1), secret)).rejects.toThrow();
  expect((await client.events()).events.at(-1)?.message).toBe(
    'The configuration of cluster demo was changed: redis.notify-keyspace-events=KEA, redis.maxmemory=1gb.',
  );
  expect((await ask('GET', '/api/v3/audit')).text).toContain(
    'redis.notify-keyspace-events=KEA redis.maxmemory=1gb',
  );
});

test("applies a proxy's request once, in time, and only to its own cluster", async () => {
  const { client, clock } = await startWithCluster();
  const request = createRequest(0, clock.now());
  const relay = (proxy: number, changes: Partial<UserRequest> = {}) =>
    client.relayUserRequest(proxyAt(proxy), { ...request, ...changes });
  await expect(relay(3)).rejects.toMatchObject({ code: 'PROXY_NOT_FOUND' });
  await client.createCluster(clusterName('other'), { nodeNumber: 4 });
  await expect(relay(1, { cluster: clusterName('other') })).rejects.toMatchObject({
    code: 'PROXY_NOT_FOUND',
  });
  for (const user of [
    createUser('undermoon'),
    createUser('a', 'on >s3cret'),
    createUser('a', '+nope'),
  ]) {
    await expect(relay(1, { set: [user] })).rejects.toMatchObject({ code: 'INVALID_USER' });
  }
  await Promise.all([relay(1), relay(1)]);
  await relay(2, { id: 'superseded', remove: ['relayed'] });
  clock.pass(31);
  expect(await relay(1, { id: 'expired', version: 1, remove: ['relayed'] })).toBeNull();
  expect((await client.cluster(DEMO))?.users).toEqual({
    version: 1,
    requestIds: ['id-0'],
    users: request.set,
  });
});

test('limits the number and the total size of users', async () => {
  const { client, clock } = await startWithCluster();
  const relay = (version: number, set: readonly ClusterUser[]) =>
    client.relayUserRequest(proxyAt(1), createRequest(version, clock.now(), { set }));
  const names = Array.from({ length: USER_LIMITS.usersMax }, (_, index) => `u${index}`);
  await relay(
    0,
    names.map((name) => createUser(name)),
  );
  await expect(client.setUser(DEMO, 'app', { rules: [] })).rejects.toThrow(/at most 1000 users/);
  const large = names.slice(0, 500).map((name) => createUser(name, `on ~${'k'.repeat(500)}`));
  await expect(relay(1, large)).rejects.toThrow(/USER_LIMIT_EXCEEDED.* bytes/);
});

/** Restores a backup that has user `revoked`, which the proxies have since replaced with `kept`. */
async function restoreBackup(override?: DocumentUsers): Promise<RunningBroker> {
  const store = storeWithCluster(3, 4);
  store.must({ kind: 'set-user', name: DEMO, user: createUser('revoked'), previous: null });
  const backup = store.state;
  store.must({ kind: 'delete-user', name: DEMO, userName: 'revoked' });
  store.must({ kind: 'set-user', name: DEMO, user: createUser('kept'), previous: null });
  const users = override ?? store.state.clusters.get(DEMO)?.users;
  // The free proxy claims to have newer users for the cluster.
  const forged = {
    cluster: DEMO,
    epoch: epoch(99),
    users: { ...NO_USERS, version: 9, users: [createUser('forged')] },
  };
  const reports = buildRoleReports(store.state, ({ cluster }) =>
    cluster === null ? forged : { users },
  );
  const fetchRoles = (proxy: NodeAddress) =>
    Promise.resolve(reports.find((each) => each.proxy === proxy)?.metadata ?? null);
  const running = await startBroker({ proxyGateway: { fetchRoles } });
  await running.client.restoreMetadata(metaStoreToJson(backup));
  return running;
}

test('a restored broker adopts the users of its members', async () => {
  expect(await (await restoreBackup()).client.users(DEMO)).toEqual({
    version: 3,
    users: [createUser('kept')],
  });
  expect(await (await restoreBackup(NO_USERS)).client.users(DEMO)).toEqual({
    version: 0,
    users: [],
  });
});

test('a restored broker that may not read those users makes no changes until it is forced to', async () => {
  const { client } = await restoreBackup('redacted');
  await expect(client.setUser(DEMO, 'app', { rules: [] })).rejects.toThrow(
    /ROLES_DIFFER.*control_password/,
  );
  await client.recoverEpochs({ isForced: true });
  expect((await client.users(DEMO)).users).toEqual([createUser('revoked')]);
});
