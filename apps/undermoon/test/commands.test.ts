import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';

import { startCluster } from '@undermoon/local-cluster';
import { buildSlowScript, findEngine, freeClusterPort, RawClient } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { runCommand } from './in-process.ts';
import { Sandbox } from './running-up.ts';

const PORT = await freeClusterPort();

/** Returns the address at an offset from the first proxy's port. */
function at(offset: number): string {
  return `127.0.0.1:${PORT + offset}`;
}

/** Writes a key in slot 3300. */
async function writeTo(address: string): Promise<void> {
  await using client = await RawClient.connect(address);
  expect((await client.command('SET', 'b', 'value')).type).not.toBe('error');
}

/** Waits until a check passes. Commands give each server one second to reply, which a busy machine can exceed. */
function eventually(check: () => Promise<void>): Promise<void> {
  return vi.waitFor(check, { timeout: 90_000 });
}

describe('a running cluster', () => {
  const sandbox = new Sandbox(PORT);
  beforeAll(async () => {
    const { port, brokerPort } = sandbox;
    const cluster = await startCluster({
      port,
      brokerPort,
      spareProxies: 2,
      engine: findEngine().path,
    });
    return () => cluster.stop();
  });
  afterAll(() => sandbox.dispose());

  const cli = (...argv: string[]) => runCommand([...argv, '--broker', sandbox.broker]);

  it('shows its hot keys, big keys and slow commands, with escaped names', async () => {
    const key = 'hot:\u001B[2J';
    const escaped = String.raw`hot:\x1b[2J`;
    const cluster = new Cluster([{ host: '127.0.0.1', port: PORT }]);
    // Samples expire, so the traffic lasts until the commands have ended.
    await cluster.set(key, 'x'.repeat(100_000));
    const timer = setInterval(() => void cluster.strlen(key).catch(() => 0), 20);
    await cluster.eval(buildSlowScript(15), 1, key);
    const [hot, big, slow] = await Promise.all([
      cli('hotkeys', 'demo', '--count', '100'),
      cli('bigkeys', 'demo', '--sample', '60'),
      cli('slowlog', 'demo', '--count', '100', '--json'),
    ]).finally(() => clearInterval(timer));
    await cluster.del(key);
    cluster.disconnect();
    for (const end of [hot, big, slow]) expect(end).toMatchObject({ code: 0, stderr: '' });
    expect(hot.stdout).toContain(`\n"${escaped}" `);
    expect(big.stdout).toMatch(/^"hot:\\x1b\[2J" +0 +string +\d+(\.\d+)? KiB/m);
    const { entries } = JSON.parse(slow.stdout) as { entries: { args: string[] }[] };
    expect(entries.flatMap(({ args }) => args)).toContain(escaped);
  });

  it('is shown by top until it is interrupted', async () => {
    const top = sandbox.start(['top', '--json', '--broker', sandbox.broker]);
    const update: unknown = JSON.parse(await top.firstLine);
    top.kill('SIGINT');
    expect(update).toMatchObject({
      brokerError: null,
      clusters: [{ name: 'demo', shards: [{}, {}] }],
    });
    expect(await top.ended).toMatchObject({ code: 0, stderr: '' });
  });

  it('is shown by status from one seed proxy if the broker is unreachable', () =>
    eventually(async () => {
      const status = (...argv: string[]) => runCommand(['status', '--broker', at(19), ...argv]);
      // The seed has another name than the one that the proxy announces.
      const json = await status('--proxy', `localhost:${PORT + 1}`, '--json');
      expect(json).toMatchObject({ code: 3, stderr: '' });
      expect(JSON.parse(json.stdout)).toMatchObject({
        broker: { isAvailable: false },
        proxyReports: [
          {
            address: at(0),
            cluster: 'demo',
            health: 'ok',
            nodes: [
              { address: at(1000), role: 'master', slots: '0-8191', state: 'ok' },
              { address: at(1001), role: 'replica', peers: [at(1003)], slots: '', state: 'ok' },
            ],
          },
          { address: at(1), nodes: [{ role: 'replica' }, { slots: '8192-16383' }] },
        ],
      });
      const { stdout } = await status('--proxy', [at(18), at(0), at(1000)].join(','));
      expect(stdout).toContain(`broker   http://${at(19)} is unavailable\n`);
      expect(stdout).toMatch(/ demo +ok +\S+ +1 +master +ok +0-8191\n/);
      expect(stdout).toMatch(new RegExp(`${at(18)} +- +unreachable`));
      expect(stdout).toMatch(new RegExp(`${at(1000)} +- +not a proxy`));
      expect(stdout).toContain('8192-16383');
    }));

  it('uses the next broker of a list if the first does not respond', async () => {
    const frozen = createServer((socket) => socket.resume().on('error', () => undefined));
    await once(frozen.listen(0, '127.0.0.1'), 'listening');
    const brokers = `127.0.0.1:${(frozen.address() as AddressInfo).port},${sandbox.broker}`;
    // A change, which the client does not send to another broker after a timeout.
    const end = await sandbox.run(['proxy', 'undrain', at(0), '--broker', brokers]);
    frozen.close();
    expect(end).toMatchObject({ code: 0, stderr: '' });
  });

  it('shows every kind of port', () =>
    eventually(async () => {
      const { stdout } = await cli('cluster', 'info', 'demo');
      const offsets = { cluster: 0, replica: 1800, standalone: 2600, sentinel: 3000, reader: 3400 };
      for (const [kind, offset] of Object.entries(offsets)) {
        expect(stdout).toMatch(new RegExp(`${kind} +${at(offset)} and ${at(offset + 1)}\n`));
        expect(stdout).toContain(`redis-cli -h 127.0.0.1 -p ${PORT + offset}`);
      }
    }));

  it('has a maxmemory confirmed only if it is below the memory in use', () =>
    eventually(async () => {
      const set = (...args: string[]) => cli('cluster', 'config', 'set', 'maxmemory', ...args);
      expect((await set('512')).stderr).toMatch(/512 B is less than .*512mb\?.*--yes/s);
      expect((await set('512'.padStart(24, '0'))).stderr).toContain('expected a size');
      for (const size of ['512mb', '0'])
        expect((await set(size, '--dry-run', '--json')).stdout).toContain('"dataLoss":null');
    }));

  it('creates and deletes a second cluster', async () => {
    const proxies = [at(2), at(3)];
    const refused = await cli('cluster', 'create', 'two', '--shards', '2');
    expect(refused.stderr).toContain('undermoon proxy assign');
    expect((await cli('proxy', 'release', at(0))).stderr).toContain('in use by cluster demo');
    expect((await cli('proxy', 'release', at(3))).stderr).toContain('user set demo default off');
    await cli('proxy', 'release', at(3), '--force');
    await cli('proxy', 'assign', at(2), 'two', '--force');
    expect((await cli('proxy', 'list')).stdout).toMatch(/\(spare of two\).*\n.*\(spare\)/);
    const first = await cli('cluster', 'create', 'two', '--shards', '2', '--json');
    expect(JSON.parse(first.stdout)).toEqual({
      created: 'two',
      shards: 2,
      replicas: 1,
      proxies,
      keys: 0,
      endpoints: expect.arrayContaining([expect.objectContaining({ kind: 'cluster' })]) as unknown,
      unreachable: [],
    });
    // Through the proxy, which accepts the write only after it has emptied the joining server.
    await eventually(() => writeTo(at(2)));
    await cli('cluster', 'delete', 'two', '--yes');
    await eventually(() => expect(writeTo(at(2))).rejects.toThrow('error'));
    const safe = ['--durability', 'replicated_strict'];
    expect(await cli('cluster', 'create', 'two', '--shards', '2', ...safe)).toMatchObject({
      code: 0,
    });
    await eventually(async () => {
      await using client = await RawClient.connect(at(2));
      expect(await client.command('EXISTS', 'b')).toMatchObject({ value: 0 });
    });
    const list = await cli('cluster', 'list', '--json');
    expect(JSON.parse(list.stdout)).toMatchObject({
      clusters: ['demo', 'two'].map((name) => ({
        name,
        nodeNumber: 4,
        nodeNumberWithSlots: 4,
        isMigrating: false,
      })),
    });
    const shown = await cli('cluster', 'info', 'two');
    expect(shown.stdout).toMatch(
      /^two: 2 shards with 1 replica each, epoch \d+, durability replicated_strict\n\nPROXY +REDIS +SHARD +ROLE +SLOTS\n/,
    );
    const parsed: unknown = JSON.parse((await cli('cluster', 'info', 'two', '--json')).stdout);
    expect(parsed).toMatchObject({ name: 'two', nodeNumber: 4 });
    expect((parsed as { nodes: unknown[] }).nodes[2]).toEqual({
      address: at(1006),
      proxyAddress: at(3),
      shard: 1,
      role: 'replica',
      slots: '',
      migrations: [],
      peers: [at(1004)],
    });
    const deleted = await cli('cluster', 'delete', 'two', '--yes');
    expect(deleted.stdout).toContain('Cluster two was deleted.');
    expect((await cli('cluster', 'list')).stdout).toMatch(
      /^NAME +SHARDS.*\ndemo +2 +1 +shards +-\n$/,
    );
  });

  it.each([
    [
      ['cluster', 'create', 'demo', '--shards', '2'],
      1,
      'ALREADY_EXISTED: a cluster with this name already exists',
    ],
    [['cluster', 'create', 'none'], 2, 'cluster create requires --shards <number>'],
    [
      ['cluster', 'create', 'two', '--shards', '2', '--durability', 'safe'],
      2,
      '--durability: expected async, replicated, replicated_strict, got "safe"',
    ],
    [['cluster', 'info', 'nope'], 1, 'not found. Run "undermoon cluster list"'],
    [['cluster', 'delete', 'nope', '--yes'], 1, 'cluster nope not found'],
    [
      ['cluster', 'info', 'a:b'],
      2,
      'argument 1 of cluster info must be a cluster name: 1 to 31 characters',
    ],
  ] as const)('rejects %j', async (argv, code, text) => {
    const end = await cli(...argv);
    expect(end).toMatchObject({ code, stdout: '' });
    expect(end.stderr).toContain(text);
  });

  it('says that there is nothing to recover', async () => {
    expect((await cli('recover')).stdout).toMatch(/^nothing to recover/);
  });
});
