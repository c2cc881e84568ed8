import {
  createAuthority,
  findOpenssl,
  freeClusterPort,
  freePort,
  startRedis,
  type RunningProgram,
} from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { afterAll, beforeAll, expect, it } from 'vitest';

import { writeUntilRefused, writtenIn } from './import-writes.ts';
import { Ground, waitForReady, until } from './running-up.ts';

const KEYS = 20_000;
const ground = new Ground(await freeClusterPort());
beforeAll(async () => void (await waitForReady(ground.up('--json', '--spare', '0'))));
afterAll(() => ground.dispose());

const FILL = `for i = 1, ${KEYS} do
  redis.call('SET', 'text:' .. i, i, 'PX', 3600000 + i)
  redis.call('HSET', 'hash:' .. i, 'field', i)
end`;

/** Resolves when the program has copied every key. */
async function waitUntilInSync(program: RunningProgram): Promise<void> {
  let isOver = false;
  void program.ended.then(() => (isOver = true));
  await until('every key is copied', () => isOver || program.stdout.includes('"in-step"'));
  expect(program.stderr).toBe('');
}

it(
  'a running server is copied into a cluster, with all that is written meanwhile, until clients can be switched',
  { timeout: 180_000 },
  async () => {
    await using server = await startRedis({ requirepass: 'secret' });
    const source = new Redis({ host: server.host, port: server.port, password: 'secret' });
    await source.eval(FILL, 0);
    const writing = writeUntilRefused(source);
    const url = `redis://:secret@${server.address}`;
    const run = (): ReturnType<Ground['run']> =>
      ground.run(['import', 'demo', url, '--cut-over', '--broker', ground.broker]);
    const { code, stdout, stderr } = await run();
    expect([code, stderr]).toEqual([0, '']);
    expect(stdout).toContain('switch the clients now');
    // Whoever still writes there is told.
    const { written, refusal } = await writing;
    expect(refusal).toContain('NOREPLICAS');
    const cluster = new Cluster([{ host: '127.0.0.1', port: ground.port }]);
    try {
      expect(await writtenIn(cluster)).toEqual(Array.from({ length: written }, (_, i) => i));
      expect(await cluster.get(`text:${KEYS}`)).toBe(`${KEYS}`);
      expect(await cluster.pexpiretime('text:1')).toBe(await source.pexpiretime('text:1'));
      expect(await cluster.hget(`hash:${KEYS}`, 'field')).toBe(`${KEYS}`);
    } finally {
      cluster.disconnect();
      source.disconnect();
    }
    const again = await run();
    expect([again.code, again.stderr]).toEqual([1, expect.stringContaining('has to be empty')]);
  },
);

it(
  'a rented server is copied, which refuses replicas and settings, and Ctrl-C ends that with every write',
  { timeout: 60_000 },
  async (context) => {
    if (findOpenssl() === null) context.skip('there is no openssl');
    await using authority = await createAuthority();
    const port = await freePort();
    const cluster = new Cluster([{ host: '127.0.0.1', port: ground.port }]);
    const refused = ['PSYNC', 'CONFIG'].flatMap((name) => ['--rename-command', name, '']);
    await using server = await startRedis({
      args: [...(await authority.redisArguments(port)), ...refused],
    });
    const source = new Redis({ host: server.host, port: server.port });
    try {
      await cluster.ping();
      await Promise.all(cluster.nodes('master').map((node) => node.flushall()));
      await source.eval(FILL, 0);
      const words = ['import', 'demo', `rediss://127.0.0.1:${port}`, '--broker', ground.broker];
      const distrusting = await ground.run(words);
      expect([distrusting.code, distrusting.stderr]).toEqual([
        1,
        expect.stringContaining('certificate'),
      ]);
      const program = ground.start([...words, '--json'], {
        NODE_EXTRA_CA_CERTS: authority.caFile,
      });
      await waitUntilInSync(program);
      for (let count = 1; count <= 1000; count++) await source.incr('text:1');
      program.kill('SIGINT');
      const { code, stdout, stderr } = await program.ended;
      expect([code, stderr]).toEqual([0, '']);
      expect(stdout).toContain('"stopped"');
      expect(await cluster.get('text:1')).toBe('1001');
      expect(await cluster.hget(`hash:${KEYS}`, 'field')).toBe(`${KEYS}`);
    } finally {
      cluster.disconnect();
      source.disconnect();
    }
  },
);

it('a second Ctrl-C ends an import whose source does not tell its last writes', async () => {
  await using server = await startRedis();
  const cluster = new Cluster([{ host: '127.0.0.1', port: ground.port }]);
  await cluster.ping();
  await Promise.all(cluster.nodes('master').map((node) => node.flushall()));
  cluster.disconnect();
  const words = ['import', 'demo', `redis://${server.address}`, '--broker', ground.broker];
  await using program = ground.start([...words, '--json']);
  await waitUntilInSync(program);
  process.kill(server.pid, 'SIGSTOP');
  try {
    program.kill('SIGINT');
    await until('it awaits the last writes', () => program.stdout.includes('"stopping"'));
    program.kill('SIGINT');
    const { code, stderr } = await program.ended;
    expect([code, stderr]).toEqual([1, expect.stringContaining('the last writes may be missing')]);
  } finally {
    process.kill(server.pid, 'SIGCONT');
  }
});

it('a cache is copied into a smaller one, and it is said that keys were evicted', async () => {
  const cache = ['--maxmemory', '1gb', '--maxmemory-policy', 'allkeys-lru'];
  await using server = await startRedis({ args: cache });
  const source = new Redis({ host: server.host, port: server.port });
  const cluster = new Cluster([{ host: '127.0.0.1', port: ground.port }]);
  const atAll = (ask: (node: Redis) => Promise<unknown>): Promise<unknown> =>
    Promise.all(cluster.nodes('master').map(ask));
  try {
    await cluster.ping();
    await atAll((node) => node.flushall());
    await atAll((node) => node.config('SET', 'maxmemory-policy', 'allkeys-lru'));
    await atAll((node) => node.config('SET', 'maxmemory', '6mb'));
    await source.eval(FILL.replace("i, 'PX'", "string.rep('v', 1000), 'PX'"), 0);
    const words = ['import', 'demo', `redis://${server.address}`, '--cut-over'];
    const { code, stdout } = await ground.run([...words, '--broker', ground.broker]);
    expect(code).toBe(0);
    expect(stdout).toMatch(/has every write, but has evicted \d+ keys for lack of memory: /);
  } finally {
    await atAll((node) => node.config('SET', 'maxmemory', '0'));
    cluster.disconnect();
    source.disconnect();
  }
});

it(
  'a cluster of another size is copied, whose masters and slots are as its broker says; it does not get too small for its keys',
  { timeout: 180_000 },
  async () => {
    const old = new Ground(await freeClusterPort());
    const next = new Ground(await freeClusterPort());
    const clients: Cluster[] = [];
    const clientAt = (port: number): Cluster => {
      const client = new Cluster([{ host: '127.0.0.1', port }]);
      clients.push(client);
      return client;
    };
    try {
      const { proxies } = await waitForReady(old.up('--json', '--spare', '0', '--nodes', '8'));
      await waitForReady(next.up('--json', '--spare', '0'));
      const [source, target] = [clientAt(old.port), clientAt(next.port)];
      const keys = Array.from({ length: 2000 }, (_, i) => `key:${i}`);
      await Promise.all(keys.map((key) => source.set(key, key)));
      const writing = writeUntilRefused(source);
      const url = `${old.broker}/demo`;
      const { code, stderr } = await next.run(['import', 'demo', url, '--cut-over'], {
        UNDERMOON_BROKER: next.broker,
      });
      expect([code, stderr]).toEqual([0, '']);
      const { written, refusal } = await writing;
      expect(refusal).toContain('NOREPLICAS');
      expect(await writtenIn(target)).toEqual(Array.from({ length: written }, (_, i) => i));
      expect(await Promise.all(keys.map((key) => target.get(key)))).toEqual(keys);

      for (const { address } of proxies.flatMap(({ redis }) => redis)) {
        const [host = '', port = ''] = address.split(':');
        const server = new Redis({ host, port: Number(port) });
        await server.config('SET', 'maxmemory', '100kb');
        server.disconnect();
      }
      const flags = ['--nodes', '4', '--broker', old.broker];
      for (const more of [[], ['--dry-run']]) {
        const small = await old.run(['cluster', 'scale', 'demo', ...flags, ...more]);
        expect([small.code, small.stderr]).toEqual([1, expect.stringContaining('add --force')]);
      }
    } finally {
      for (const client of clients) client.disconnect();
      await Promise.all([old.dispose(), next.dispose()]);
    }
  },
);

it(
  'ends with an error when the source is gone, and what was copied stays',
  { timeout: 120_000 },
  async () => {
    const other = new Ground(await freeClusterPort());
    try {
      await waitForReady(other.up('--json', '--spare', '0'));
      await using server = await startRedis();
      const source = new Redis({ host: server.host, port: server.port, lazyConnect: true });
      source.on('error', () => undefined);
      await source.set('only', 'copy');
      source.disconnect();
      const words = ['import', 'demo', `redis://${server.address}`, '--broker', other.broker];
      const program = other.start([...words, '--json']);
      await waitUntilInSync(program);
      await server.kill();
      const { code, stderr } = await program.ended;
      expect([code, stderr]).toEqual([1, expect.stringMatching(/failed|does not answer/)]);
      const cluster = new Cluster([{ host: '127.0.0.1', port: other.port }]);
      expect(await cluster.get('only')).toBe('copy');
      cluster.disconnect();
    } finally {
      await other.dispose();
    }
  },
);
