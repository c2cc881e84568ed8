import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { connect } from 'node:tls';
import {
  createAuthority,
  findEngine,
  findOpenssl,
  findProgram,
  freePort,
  killProcessGroup,
  onProcessExit,
  RawClient,
  startRedis,
  type TestAuthority,
  until,
} from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { buildRestoreJob } from '../src/core/objects/backup.ts';
import { buildStorageObjects } from '../src/core/objects/storage.ts';
import type { Undermoon } from '../src/index.ts';

const TIMEOUT = { timeoutMs: 30_000 };
const OLD_PASSWORD = String.raw`old "$HOME" \n &`;

const RESOURCE = {
  name: 'demo',
  namespace: 'default',
  spec: {
    maxMemory: 64,
    maxMemoryPolicy: 'noeviction',
    persistence: { enabled: false },
    tls: { secretName: 'tls' },
    redisArgs: ['--bind', '127.0.0.1'],
    settings: {},
    resources: {},
    nodeSelector: {},
    tolerations: [],
    imagePullSecrets: [],
    podAnnotations: {},
    affinity: {},
    sidecars: [],
  },
} as unknown as Undermoon;

interface StatefulSetSpec {
  template: {
    spec: {
      initContainers: { command: string[]; args: string[] }[];
      containers: {
        env: { name: string; value?: string }[];
        volumeMounts: { name: string; mountPath: string }[];
      }[];
    };
  };
}

function getPodSpec(resource = RESOURCE): StatefulSetSpec['template']['spec'] {
  const set = buildStorageObjects(resource, [1, 1]).find(({ kind }) => kind === 'StatefulSet')!;
  return (set['spec'] as StatefulSetSpec).template.spec;
}

/** Returns where the proxy looks for the first server's socket, with the shared volume in `root`. */
function getProxySocketPath(root: string): string {
  const { env, volumeMounts } = getPodSpec().containers[0]!;
  const { mountPath } = volumeMounts.find(({ name }) => name === 'sockets')!;
  const { value = '' } = env.find(({ name }) => name === 'UNDERMOON_BACKEND_SOCKET_PATH')!;
  return value.replace(mountPath, root).replace('{port}', '7001');
}

/** Runs the command of the first Redis container, with its volumes in `root`. Returns a function that stops it. */
function startContainer(
  root: string,
  port: number,
  resource = RESOURCE,
  hasBash = true,
): () => Promise<void> {
  const { command, args } = getPodSpec(resource).initContainers[0]!;
  const [shell = '', ...argv] = [...command, ...args].map((arg) =>
    arg
      .replaceAll(/\/data\b|\/run\/undermoon|\/etc\/undermoon\/secrets/g, root)
      .replaceAll('$$', '$')
      .replace('-v bash', hasBash ? '$&' : '-v no-bash')
      .replace(/while sleep \d+/, 'while sleep 0.1')
      .replace(/^7001$/, `${port}`),
  );
  const bin = mkdtempSync(path.join(root, 'bin'));
  symlinkSync(findEngine().path, path.join(bin, 'valkey-server'));
  const env = { PATH: `${bin}:${process.env['PATH']}` };
  const child = spawn(shell, argv, { env, detached: true, stdio: 'ignore' });
  const kill = (): void => killProcessGroup(child.pid);
  const forget = onProcessExit(kill);
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    forget();
    kill();
    await exited;
  });
  return async () => {
    child.kill();
    expect(await exited).toEqual([0, null]);
  };
}

/** Logs in over TLS, and returns the replies to `AUTH` and `CONFIG GET masterauth`. */
async function logIn(port: number, { ca }: TestAuthority, password: string): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, ca });
  socket.write(`AUTH '${password}'\r\nCONFIG GET masterauth\r\nQUIT\r\n`);
  return (await socket.setEncoding('utf8').toArray()).join('');
}

test.skipIf(findOpenssl() === null || findProgram('redis-cli') === null)(
  'a Redis container applies new passwords and certificates without a restart',
  async () => {
    const root = mkdtempSync(path.join(tmpdir(), 'undermoon-pod-'));
    onTestFinished(() => rmSync(root, { recursive: true, maxRetries: 3 }));
    const mount = async (authority: TestAuthority, passwords: string): Promise<void> => {
      const { certFile, keyFile } = await authority.issue('pod');
      writeFileSync(path.join(root, 'redis-password'), passwords);
      copyFileSync(certFile, path.join(root, 'tls.crt'));
      copyFileSync(keyFile, path.join(root, 'tls.key'));
      copyFileSync(authority.caFile, path.join(root, 'ca.crt'));
    };
    await using oldAuthority = await createAuthority();
    await using newAuthority = await createAuthority();
    const port = await freePort();
    await mount(oldAuthority, `\uFEFF# note\r\n ${OLD_PASSWORD} \r\nnew\n`);
    startContainer(root, port);

    const replies = await until('Redis listens', () => logIn(port, oldAuthority, 'new'), TIMEOUT);
    expect(replies).toContain(`\r\n${OLD_PASSWORD}\r\n`);
    expect(await logIn(port, oldAuthority, OLD_PASSWORD)).toMatch(/^\+OK/);
    expect(await logIn(port, oldAuthority, '# note')).toMatch(/^-WRONGPASS/);
    expect(statSync(getProxySocketPath(root)).mode & 0o777).toBe(0o600);

    await mount(newAuthority, 'new');
    const isReloaded = async (): Promise<boolean> =>
      (await logIn(port, newAuthority, 'new')).includes('\r\nnew\r\n');
    await until('the files are reloaded', isReloaded, TIMEOUT);
    expect(await logIn(port, newAuthority, OLD_PASSWORD)).toMatch(/^-WRONGPASS/);
  },
  90_000,
);

test.skipIf(findProgram('redis-cli') === null).each([
  { sync: 'a partial sync', enabled: true, hasBash: true, fullSyncs: 1 },
  { sync: 'a full sync without bash', enabled: true, hasBash: false, fullSyncs: 2 },
  { sync: 'a full sync without persistence', enabled: false, hasBash: true, fullSyncs: 2 },
])(
  'a replaced pod resumes with $sync',
  async ({ enabled, hasBash, fullSyncs }) => {
    const root = mkdtempSync(path.join(tmpdir(), 'undermoon-pod-'));
    onTestFinished(() => rmSync(root, { recursive: true, maxRetries: 3 }));
    writeFileSync(path.join(root, 'redis-password'), 'secret');
    await using server = await startRedis({ args: ['--repl-diskless-sync', 'no'] });
    await using master = await RawClient.connect(server.address);
    await master.command('CONFIG', 'SET', 'requirepass', 'secret');
    const spec = { ...RESOURCE.spec, tls: undefined, persistence: { enabled, size: '1Gi' } };
    for (const key of ['first', 'second']) {
      await master.command('SET', key, '1');
      const port = await freePort();
      const stop = startContainer(root, port, { ...RESOURCE, spec }, hasBash);
      await using client = await until(
        'Redis listens',
        () => RawClient.connect(`127.0.0.1:${port}`),
        TIMEOUT,
      );
      await client.command('AUTH', 'secret');
      const isInSync = async (): Promise<boolean> => {
        await client.command('REPLICAOF', server.host, `${server.port}`);
        const hasKey = (await client.command('GET', key)).type === 'bulk';
        return (
          hasKey &&
          /aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/.test(await readInfo(client))
        );
      };
      await until('the replica is in sync', isInSync, TIMEOUT);
      await stop();
      if (!enabled) rmSync(path.join(root, 'redis-1'), { recursive: true });
    }
    expect(await readInfo(master)).toContain(`sync_full:${fullSyncs}`);
  },
  90_000,
);

async function readInfo(client: RawClient): Promise<string> {
  const reply = await client.command('INFO');
  return reply.type === 'bulk' ? reply.value.toString() : '';
}

test('empties only the servers of its cluster before a restore', async () => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server.address);
  const spec = { ...RESOURCE.spec, clusterName: 'shop', shards: 1, replicas: 0, tls: undefined };
  const job = buildRestoreJob({ ...RESOURCE, spec }, { location: 's3://a', keySecret: 'key' });
  const { command } = (job['spec'] as StatefulSetSpec).template.spec.initContainers[0]!;
  const script = command[2]!.replace('7001', `${server.port}`).replace(/^export .*/m, '');
  await client.command('SET', 'order', 'kept');
  for (const cluster of [null, 'shop2', 'shop']) {
    if (cluster) await client.command('CLIENT', 'SETNAME', `undermoon-shard/${cluster}/a:1/a:2`);
    execFileSync('sh', ['-euc', script, 'flush', server.host]);
    expect((await client.command('GET', 'order')).type === 'null').toBe(cluster === 'shop');
  }
});
