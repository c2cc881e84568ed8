import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { RawClient, until } from '@undermoon/testkit';
import { PreloadedKeys } from '../chaos/preloaded-keys.ts';
import { openIoredis } from '../ioredis-client.ts';
import { startHostFaultWriter } from '../writers.ts';
import { ComposeProject, type ComposeTool } from './compose-project.ts';

/** The directory that contains compose.yaml. */
const REPOSITORY = path.resolve(import.meta.dirname, '../../../..');

const START_MS = 180_000;
const OUTAGE_MS = 60_000;
const READ_MS = 60_000;
// Replaces the port prefix in compose.yaml, whose ports may be in use.
const PORTS = '2700';
const PROXIES = [1, 2, 3].map((host) => `127.0.0.1:${PORTS}${host}`);

/** The fields of `undermoon status --json` that this test reads. */
interface Status {
  readonly broker: { readonly running: readonly unknown[] };
  readonly clusters: readonly {
    readonly isHealthy: boolean;
    readonly problems: readonly string[];
  }[];
  readonly proxies: readonly { readonly isFailed: boolean }[];
}

/** Starts the Compose file and injects faults while clients write. Throws on the first failed check. */
export async function testCompose(tool: ComposeTool, image: string): Promise<void> {
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-compose-'));
  const file = path.join(folder, 'compose.yaml');
  const text = readFileSync(path.join(REPOSITORY, 'compose.yaml'), 'utf8');
  writeFileSync(file, text.replaceAll(/\b700(?=[1-6]\b)/g, PORTS).replace(':7799:', `:${PORTS}9:`));
  const variables = { UNDERMOON_IMAGE: image };
  const project = new ComposeProject({ tool, name: 'undermoon-test', file, variables });
  project.remove();
  project.removeBackup();
  try {
    await runSteps(project);
    await runBackupSteps(project);
  } catch (error) {
    console.error(project.logs());
    throw error;
  } finally {
    project.remove();
    project.removeBackup();
    rmSync(folder, { recursive: true });
  }
}

async function runSteps(project: ComposeProject): Promise<void> {
  const healthy = (): Promise<void> => untilHealthy(project);
  await runStep('a cluster of three hosts starts', () => (project.up(), healthy()));
  await runStep(
    'the image runs as non-root, passes its health check and has the 0.6.2 command names',
    () => {
      if (project.run('control-c', 'id', '-u').trim() === '0')
        throw new Error('the container runs as root');
      for (const service of ['control-a', 'proxy-a']) {
        project.run(service, 'node', '/opt/undermoon/health.mjs');
      }
      for (const name of ['server_proxy', 'mem_broker', 'coordinator']) {
        project.run('control-c', name, '--version');
      }
    },
  );
  await runAccessSteps(project);
  const password = project.run('control-c', 'cat', '/credentials/password').trim();
  await runStep('every proxy knows the cluster', async () => {
    for (const address of PROXIES) await untilSeed(address, password);
  });
  await runStep('ioredis writes and reads with any one proxy as its seed', async () => {
    for (const seed of PROXIES) await useIoredis(seed, password);
  });
  await using preloaded = new PreloadedKeys(PROXIES, 0, { password });
  await preloaded.fill(READ_MS);
  await using writers = startHostFaultWriter(PROXIES, 0, password);
  const waitForWrites = (): Promise<void> => writers.waitForWrites(performance.now(), OUTAGE_MS);
  await waitForWrites();
  await runStep('everything is restarted', () => (project.restart(), healthy()));
  await waitForWrites();
  await untilHealthy(project);
  const host = ['proxy-a', 'redis-a', 'control-a', 'etcd-a'];
  const lostAt = performance.now();
  await runStep(
    'all slots accept writes after a host is lost',
    () => (project.kill(host), waitForWrites()),
  );
  console.info(`        writes paused for ${Math.round(writers.getLongestPauseMs(lostAt))} ms`);
  await runStep('the lost host rejoins', async () => {
    project.start(host);
    const isBack = (): boolean => {
      const { broker, proxies } = fetchStatus(project);
      return broker.running.length === 3 && proxies.every(({ isFailed }) => !isFailed);
    };
    await until('all brokers are running and no proxy is failed', isBack, {
      timeoutMs: START_MS,
      intervalMs: 1000,
    });
    await healthy();
  });
  await waitForWrites();
  await runStep('no data is lost', async () => {
    await writers.verify(READ_MS);
    await preloaded.verify(READ_MS);
    console.info(`        ${writers.acknowledged} writes acknowledged`);
  });
}

async function runAccessSteps(project: ComposeProject): Promise<void> {
  await runStep("proxies and Redis servers have neither the admin token nor etcd's key", () => {
    for (const file of ['/credentials/broker-token', '/etcd-credentials/etcd.key']) {
      project.run('control-a', 'cat', file);
      for (const service of ['proxy-a', 'redis-a'])
        assert.throws(() => project.run(service, 'cat', file), /No such file/);
    }
  });
  // A broker shares etcd's network, so the refusals do not depend on how the engine isolates networks.
  await runStep('both ports of etcd refuse a client without the certificate', () => {
    const node = ['env', 'NODE_EXTRA_CA_CERTS=/etcd-credentials/etcd.crt', 'node', '-e'];
    for (const port of [2379, 2380]) {
      const script = `https.get('https://etcd-a:${port}/version', () => process.exit())`;
      assert.throws(
        () => project.run('control-a', ...node, script),
        /alert (bad certificate|certificate required)/,
      );
    }
  });
}

async function runBackupSteps(project: ComposeProject): Promise<void> {
  const readPassword = (): string =>
    project.run('control-c', 'cat', '/credentials/password').trim();
  await using keys = new PreloadedKeys(PROXIES, 1, { password: readPassword() });
  await runStep('the profile "backup" archives new writes without an admin token', async () => {
    project.startBackup();
    await untilArchived(project);
    await keys.fill(READ_MS);
    await untilArchived(project);
    assert.throws(() => project.run('backup', 'undermoon', 'token', 'list'), /admin/);
  });
  await runStep('a restore refuses a cluster that has data', () => {
    assert.throws(() => project.restore(), /on-conflict/);
  });
  await runStep('the backup survives "down --volumes" and fills a new cluster', async () => {
    project.remove();
    project.up();
    await untilHealthy(project);
    project.restore();
    await keys.verifyCopy(PROXIES, readPassword(), READ_MS);
  });
}

/** Waits until the backup has all writes so far. */
async function untilArchived(project: ComposeProject): Promise<void> {
  const now = Number(project.run('backup', 'node', '-p', 'Date.now()'));
  const isArchived = (): boolean => {
    const text = project.run('backup', 'undermoon', 'backup', 'list', 'demo', '--json');
    const { periods } = JSON.parse(text) as { periods: readonly { to: number }[] };
    return periods.some(({ to }) => to > now);
  };
  await until('the backup is up to date', isArchived, { timeoutMs: START_MS, intervalMs: 2000 });
}

async function runStep(what: string, attempt: () => Promise<void> | void): Promise<void> {
  const startedAt = performance.now();
  await attempt();
  console.info(`passed: ${what} (${((performance.now() - startedAt) / 1000).toFixed(1)} s)`);
}

/** Waits until the cluster is healthy and its replicas are in sync, so that it can survive losing a host. */
async function untilHealthy(project: ComposeProject): Promise<void> {
  const isHealthy = async (): Promise<boolean> => {
    const { clusters } = fetchStatus(project);
    const problems = clusters.flatMap((cluster) => cluster.problems);
    if (problems.length > 0) throw new Error(problems.join('; '));
    return clusters.some((cluster) => cluster.isHealthy);
  };
  await until('the cluster is healthy', isHealthy, { timeoutMs: START_MS, intervalMs: 500 });
}

function fetchStatus(project: ComposeProject): Status {
  // The command exits with a non-zero code while the cluster is unhealthy.
  const text = project.run('control-c', 'sh', '-c', 'undermoon status --json || true');
  return JSON.parse(text) as Status;
}

async function untilSeed(address: string, password: string): Promise<void> {
  const isSeed = async (): Promise<boolean> => {
    await using client = await RawClient.connect(address);
    await client.command('AUTH', password);
    return (await client.command('CLUSTER', 'SLOTS')).type === 'array';
  };
  await until(`${address} lists the slots`, isSeed, { timeoutMs: OUTAGE_MS });
}

async function useIoredis(seed: string, password: string): Promise<void> {
  const client = await openIoredis({ nodes: [seed], protocol: 2, password });
  try {
    for (let n = 0; n < 100; n++) {
      await client.send(`key:${n}`, ['SET', `key:${n}`, `${n}`]);
      const value = await client.send(`key:${n}`, ['GET', `key:${n}`]);
      if (value !== `${n}`) throw new Error(`key:${n} is ${String(value)}`);
    }
  } finally {
    await client.close();
  }
}
