// An import owns its cluster, and succeeds only with exactly the source's data.
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import path from 'node:path';

import { importData, type ImportOptions, type ImportReport } from '@undermoon/backup';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import {
  freeClusterPort,
  RawClient,
  startRedis,
  type RedisServerOptions,
} from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';

import { runCommand, type CommandEnd } from './in-process.ts';
import { Sandbox, until } from './running-up.ts';

const sandbox = new Sandbox(await freeClusterPort());
let cluster: EmbeddedCluster;
/** Clients of the standalone port. */
let db0: Redis;
let db1: Redis;

beforeAll(async () => {
  cluster = await EmbeddedCluster.start(sandbox.ports);
  const url = `redis://${cluster.proxies[0]!.standaloneAddress}`;
  [db0, db1] = [new Redis(`${url}/0`), new Redis(`${url}/1`)];
});
afterAll(() => {
  for (const client of [db0, db1]) client.disconnect();
  return Promise.all([cluster.stop(), sandbox.dispose()]);
});
beforeEach(() => db0.flushall());

async function startSource(options: RedisServerOptions = {}) {
  const args = ['--repl-diskless-sync-delay', '0', ...(options.args ?? [])];
  const server = await startRedis({ ...options, args });
  const client = new Redis({ host: server.host, port: server.port, password: options.requirepass });
  client.on('error', () => undefined);
  onTestFinished(async () => {
    client.disconnect();
    await server.stop();
  });
  return { server, client, url: `redis://${server.address}` };
}

const runImport = (...args: string[]): Promise<CommandEnd> =>
  runCommand(['import', 'demo', ...args, '--broker', sandbox.broker]);
const listKeys = async (client: Redis): Promise<string[]> => (await client.keys('*')).toSorted();

/** Imports until `whenInSync` has resolved, as with Ctrl-C. */
async function rehearse(
  source: string,
  options: Partial<ImportOptions> = {},
  whenInSync: () => Promise<unknown> = () => Promise.resolve(),
): Promise<ImportReport> {
  const stop = new AbortController();
  let step: Promise<unknown> | undefined;
  const onProgress: ImportOptions['onProgress'] = ({ type }) => {
    if (type === 'in-sync') step = whenInSync().finally(() => stop.abort());
  };
  const admin = { broker: sandbox.broker, cluster: 'demo', signal: stop.signal };
  try {
    return await importData({ ...admin, source, onProgress, ...options });
  } finally {
    await step;
  }
}

it('writes no key that a script across shards has borrowed', async () => {
  const { client, url } = await startSource();
  // These are on different shards, and the script runs where the larger one is.
  await client.mset('a', 'x'.repeat(300_000), 'b', 'old');
  const script = `local function now() local time = redis.call('TIME') return time[1] + time[2] / 1e6 end
local ends = now() + 0.6
while now() < ends do end
redis.call('SET', KEYS[2], redis.call('GET', KEYS[2]) .. ' and script')
return redis.call('GET', KEYS[2])`;
  const { address } = (await cluster.getNodes()).find(
    ({ role, slots }) => role === 'master' && slots[0]?.ranges[0]?.[0] === 0,
  )!;
  const lender = new Redis(`redis://${address}/15`);
  onTestFinished(() => lender.disconnect());
  const isLent = async (): Promise<boolean> => {
    const keys = await lender.keys('undermoon:txn:*');
    return (await Promise.all(keys.map((key) => lender.hexists(key, 'part')))).includes(1);
  };
  await rehearse(url, {}, async () => {
    const reply = db0.eval(script, 2, 'a', 'b');
    await expect.poll(isLent, { interval: 5, timeout: 10_000 }).toBe(true);
    await client.set('b', 'new');
    expect(await reply).toBe('old and script');
  });
  expect(await db0.get('b')).toBe('new');
});

it('refuses other imports while one runs, and applies each write once', async () => {
  const { server, client, url } = await startSource();
  await client.multi().set('orders', 0).exec();
  await client.save();
  await rehearse(url, {}, async () => {
    const file = path.join(server.dataDir, 'dump.rdb');
    const others = [runImport(url, '--on-conflict', 'replace'), runImport(file)];
    for (const { code, stderr } of await Promise.all(others))
      expect([code, stderr]).toEqual([1, expect.stringMatching(/the import \w+ .* is writing to/)]);
    await client.incr('orders');
  });
  expect(await db0.get('orders')).toBe('1');
});

it('fails if the cluster is flushed', async () => {
  const { client, url } = await startSource();
  await client.set('key', 1);
  await expect(rehearse(url, {}, () => db0.flushall())).rejects.toThrow(
    /was flushed.*do not switch clients/,
  );
});

it("deletes the keys that the source has deleted since an import, and not the cluster's own", async () => {
  const [first, second] = await Promise.all([startSource(), startSource()]);
  await first.client.multi().mset('a', 1, 'b', 1, 'c', 1).select(1).set('d', 1).select(0).exec();
  await second.client.set('foreign', 1);
  await rehearse(first.url);
  await rehearse(second.url, { onConflict: 'skip' });
  await Promise.all([db0.set('own', 1), db1.set('own', 1)]);
  await first.client.multi().del('a', 'b').set('c', 2).select(1).flushdb().select(0).exec();
  await expect(rehearse(first.url, { onConflict: 'skip' })).rejects.toThrow('--on-extra delete');
  await rehearse(first.url, { onConflict: 'replace' }, async () => {
    expect(await db0.mget('a', 'b', 'c')).toEqual([null, null, '2']);
  });
  expect([await listKeys(db0), await listKeys(db1)]).toEqual([['c', 'foreign', 'own'], ['own']]);
});

it('offers the choice if the source may have lost the keys that it lacks', async () => {
  const { server, client, url } = await startSource();
  await client.set('only', 'copy');
  await rehearse(url);
  await server.restart();
  await expect(rehearse(url, { onConflict: 'replace' })).rejects.toThrow(
    /"only" in database 0.*--on-extra keep. Nothing was written/,
  );
  await rehearse(url, { onConflict: 'replace', onExtra: 'keep' });
  await rehearse(url, { onConflict: 'replace' });
  expect(await listKeys(db0)).toEqual(['only']);
});

it('keeps a key that a client wrote after a flush, although an import once wrote that name', async () => {
  const { client, url } = await startSource();
  await client.set('name', 'imported');
  await rehearse(url);
  await db0.flushall();
  await Promise.all([db0.set('name', 'own'), client.del('name')]);
  await expect(rehearse(url, { onConflict: 'replace' })).rejects.toThrow('"name" in database 0');
  expect(await db0.get('name')).toBe('own');
});

it('takes over from an import that was killed, and offers the choice', async () => {
  const { client, url } = await startSource();
  await client.mset('a', 1, 'b', 1);
  const program = sandbox.start(['import', 'demo', url, '--broker', sandbox.broker]);
  await until('it is in sync', () => program.stdout.includes('in sync'));
  program.kill('SIGKILL');
  await program.ended;
  await client.del('a');
  const args = [url, '--cut-over', '--on-conflict', 'replace'];
  const refused = await runImport(...args);
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining('"a" in database 0')]);
  expect(await runImport(...args, '--on-extra', 'delete')).toMatchObject({ code: 0 });
  expect(await listKeys(db0)).toEqual(['b']);
});

it('reads the record of an import that 0.1 did not finish', async () => {
  const { server, url } = await startSource();
  await db0.set('deleted', 1);
  const { nodes } = (await cluster.brokerClient.cluster('demo'))!;
  for (const { address } of nodes.filter(({ role }) => role === 'master')) {
    const master = new Redis(`redis://${address}`);
    await master.sadd('undermoon:imports', server.address).finally(() => master.disconnect());
  }
  await expect(rehearse(url, { onConflict: 'replace' })).rejects.toThrow('"deleted" in database 0');
});

/** Starts a relay that sets back the replies to TIME by two minutes. */
async function setClockBack(port: number): Promise<string> {
  const relay = createServer((socket) => {
    const upstream = connect(port, '127.0.0.1');
    socket.pipe(upstream);
    upstream.on('data', (bytes) => {
      const text = bytes.toString('latin1');
      socket.write(
        text.replace(/(?<=^\*2\r\n\$10\r\n)\d{10}/, (time) => `${Number(time) - 120}`),
        'latin1',
      );
    });
    socket.on('error', () => undefined).on('close', () => upstream.destroy());
    upstream.on('error', () => undefined).on('close', () => socket.destroy());
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void relay.close());
  return `redis://127.0.0.1:${(relay.address() as AddressInfo).port}`;
}

it("fails as soon as keys expire by a source's clock that differs", async () => {
  const { server, client } = await startSource();
  const url = await setClockBack(server.port);
  const behind = /clock of the source .* behind that of the master/;
  await expect(rehearse(url, {}, () => client.setex('session', 110, 'x'))).rejects.toThrow(behind);
  await db0.flushall();
  const refused = await runImport(url, '--cut-over');
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringMatching(behind)]);
  expect(await db0.dbsize()).toBe(0);
  expect(await runImport(url, '--cut-over', '--allow-clock-skew')).toMatchObject({ code: 0 });
});

it('keeps a source that fails over from accepting writes, until the printed undo', async () => {
  const login = { requirepass: 'secret', masterauth: 'secret', config: [] };
  const master = await startSource(login);
  const args = ['--min-replicas-to-write', '2', '--min-replicas-max-lag', '0'];
  const replica = await startSource({ ...login, args, replicaOf: master.server });
  await master.client.set('key', 1);
  await master.client.wait(1, 0);
  const { stdout, stderr } = await runImport(
    `redis://:secret@${master.server.address}`,
    '--cut-over',
  );
  expect(stderr).toBe('');
  expect(stdout).toContain(
    `until you set UNDERMOON_SOURCE_PASSWORD and run "undermoon import ${master.url} --undo-cut-over"`,
  );
  await replica.client.replicaof('NO', 'ONE');
  await master.client.replicaof('127.0.0.1', replica.server.port);
  await expect(replica.client.set('key', 2)).rejects.toThrow('NOREPLICAS');
  await expect.poll(() => replica.client.info('replication')).toContain('state=online');
  // The former master is a replica now.
  const undo = ['import', master.url, '--undo-cut-over'];
  expect(await runCommand(undo, { UNDERMOON_SOURCE_PASSWORD: 'secret' })).toMatchObject({
    code: 0,
    stderr: '',
  });
  expect(await replica.client.set('key', 2)).toBe('OK');
  for (const [{ client }, count, lag] of [
    [master, '0', '10'],
    [replica, '2', '0'],
  ] as const) {
    expect(await client.config('GET', 'min-replicas-to-write')).toContain(count);
    expect(await client.config('GET', 'min-replicas-max-lag')).toContain(lag);
  }
});

it('keeps a source that restarts from accepting writes, until the printed undo', async () => {
  const { server, url } = await startSource({ config: ['min-replicas-max-lag 0'] });
  const restartAndWrite = async (): Promise<unknown> => {
    await server.restart();
    await using client = await RawClient.connect(server.address);
    return await client.command('SET', 'key', '1');
  };
  const { stdout, stderr } = await runImport(url, '--cut-over');
  expect(stderr).toBe('');
  expect(stdout).toContain(`until you run "undermoon import ${url} --undo-cut-over"\n`);
  expect(JSON.stringify(await restartAndWrite())).toContain('NOREPLICAS');
  expect(await runCommand(['import', url, '--undo-cut-over'])).toMatchObject({ code: 0 });
  expect(await restartAndWrite()).toMatchObject({ value: 'OK' });
});

it('says that a restart ends the cut-over if the source denies CONFIG REWRITE', async () => {
  const { client, url } = await startSource({ config: [] });
  await client.acl('SETUSER', 'default', '-config|rewrite');
  const { code, stdout, stderr } = await runImport(url, '--cut-over');
  expect([code, stderr]).toEqual([0, expect.stringMatching(/writes again if .*NOPERM.* restarts/)]);
  expect(stdout).toContain(
    'until it restarts, or until you run "CONFIG SET min-replicas-to-write 0"',
  );
  await expect(client.set('key', 1)).rejects.toThrow('NOREPLICAS');
  expect(await runCommand(['import', url, '--undo-cut-over'])).toMatchObject({ code: 0 });
  expect(await client.set('key', 1)).toBe('OK');
});

it('does not cut over while a replica would stay writable, or reconfigure a stranger', async () => {
  const [master, stranger] = await Promise.all([startSource(), startSource()]);
  const args = ['--replica-announce-port', `${stranger.server.port}`];
  await startSource({ args, replicaOf: master.server });
  await master.client.set('key', 1);
  await master.client.wait(1, 0);
  const problem: unknown = expect.stringContaining('leads to another server');
  expect(await runImport(master.url, '--cut-over')).toMatchObject({ code: 1, stderr: problem });
  const allowed = await runImport(master.url, '--cut-over', '--allow-writable-replicas');
  expect(allowed).toMatchObject({ code: 0, stderr: problem });
  expect(await stranger.client.set('key', 1)).toBe('OK');
});
