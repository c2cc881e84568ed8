import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { until } from '@undermoon/testkit';
import { Stock } from '../chaos/stock.ts';
import { areCopiesFresh } from '../cluster-state.ts';
import { openIoredis } from '../ioredis-client.ts';
import { startHostFaultWriter } from '../writers.ts';
import { ComposeProject, type ComposeTool } from './compose-project.ts';

/** The folder with the Compose file. */
const REPOSITORY = path.resolve(import.meta.dirname, '../../../..');

const START_MS = 180_000;
const OUTAGE_MS = 60_000;
const READ_MS = 60_000;
// Somebody may use the ports of the file.
const PORTS = '2700';
const PROXIES = [1, 2, 3].map((host) => `127.0.0.1:${PORTS}${host}`);

/** What is used of `undermoon status --json`. */
interface Status {
  readonly clusters: readonly {
    readonly isHealthy: boolean;
    readonly problems: readonly string[];
  }[];
  readonly proxies: readonly {
    readonly address: string;
    readonly cluster: string | null;
    readonly isFailed: boolean;
    readonly nodes: readonly { readonly slotCount: number }[];
  }[];
}

/** Starts the Compose file, breaks it while clients write, and throws at the first thing that is not as it should be. */
export async function testCompose(tool: ComposeTool, image: string): Promise<void> {
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-compose-'));
  const file = path.join(folder, 'compose.yaml');
  const text = readFileSync(path.join(REPOSITORY, 'compose.yaml'), 'utf8');
  writeFileSync(file, text.replaceAll(/\b700(?=[123]\b)/g, PORTS));
  const variables = { UNDERMOON_IMAGE: image };
  const project = new ComposeProject({ tool, name: 'undermoon-test', file, variables });
  project.remove();
  try {
    await play(project);
  } catch (error) {
    console.error(project.logs());
    throw error;
  } finally {
    project.remove();
    rmSync(folder, { recursive: true });
  }
}

async function play(project: ComposeProject): Promise<void> {
  const healthy = (): Promise<void> => untilHealthy(project);
  await passes('a cluster of three hosts starts', () => (project.up(), healthy()));
  await passes('the image has no rights, knows its health and has the names of 0.6.2', () => {
    if (project.run('broker', 'id', '-u').trim() === '0') throw new Error('it runs as root');
    for (const service of ['broker', 'coordinator-1', 'proxy-a']) {
      project.run(service, 'node', '/opt/undermoon/health.mjs');
    }
    for (const name of ['server_proxy', 'mem_broker', 'coordinator']) {
      project.run('broker', name, '--version');
    }
  });
  await passes('ioredis writes and reads', useIoredis);
  await using stock = new Stock(PROXIES, 0);
  await stock.fill(READ_MS);
  await using writers = startHostFaultWriter(PROXIES, 0);
  const answered = (): Promise<void> => writers.waitForWrites(performance.now(), OUTAGE_MS);
  await answered();
  await passes('everything is restarted', () => (project.restart(), healthy()));
  await answered();
  await untilHealthy(project);
  const host = servingHost(project);
  const lostAt = performance.now();
  await passes('a host is lost: all slots take writes', () => (project.kill(host), answered()));
  console.info(
    `        writes stood still for ${Math.round(writers.getLongestPauseMs(lostAt))} ms`,
  );
  await passes('the third host takes its place', healthy);
  await passes('the lost host is back', async () => {
    project.start(host);
    const isBack = (): boolean => statusOf(project).proxies.every(({ isFailed }) => !isFailed);
    await until('no proxy is failed', isBack, { timeoutMs: START_MS, intervalMs: 1000 });
  });
  await answered();
  await passes('nothing is lost', async () => {
    await writers.verify(READ_MS);
    await stock.verify(READ_MS);
    console.info(`        ${writers.acknowledged} writes acknowledged`);
  });
}

async function passes(what: string, attempt: () => Promise<void> | void): Promise<void> {
  const startedAt = performance.now();
  await attempt();
  console.info(`passed: ${what} (${((performance.now() - startedAt) / 1000).toFixed(1)} s)`);
}

/** Waits until all is well and a host can be lost: the members have each other's keys. */
async function untilHealthy(project: ComposeProject): Promise<void> {
  const isHealthy = async (): Promise<boolean> => {
    const { clusters, proxies } = statusOf(project);
    const problems = clusters.flatMap((cluster) => cluster.problems);
    if (problems.length > 0) throw new Error(problems.join('; '));
    if (!clusters.some((cluster) => cluster.isHealthy)) return false;
    const members = proxies.filter(({ cluster }) => cluster !== null);
    return areCopiesFresh(members.map(({ address }) => `127.0.0.1:${address.split(':')[1]}`));
  };
  await until('the cluster is healthy', isHealthy, { timeoutMs: START_MS, intervalMs: 500 });
}

/** The services of a host with slots. */
function servingHost(project: ComposeProject): readonly string[] {
  const { proxies } = statusOf(project);
  const proxy = proxies.find(({ nodes }) => nodes.some(({ slotCount }) => slotCount > 0));
  const letter = /^proxy-(\w):/.exec(proxy?.address ?? '')?.[1];
  if (letter === undefined) throw new Error('nobody serves');
  return [`proxy-${letter}`, `redis-${letter}1`, `redis-${letter}2`];
}

function statusOf(project: ComposeProject): Status {
  // It ends with an error while something is wrong.
  const text = project.run('broker', 'sh', '-c', 'undermoon status --json || true');
  return JSON.parse(text) as Status;
}

async function useIoredis(): Promise<void> {
  const client = await openIoredis({ nodes: PROXIES, protocol: 2 });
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
