import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { ClientProcess, type ClientProgram, CLIENTS } from '@undermoon/conformance/client-process';
import { findGo, findJava, findNode, findPython } from '@undermoon/conformance/runtimes';
import { KINDS, type KubernetesClient } from '@undermoon/kubernetes-client';
import { until } from '@undermoon/testkit';
import type { Redis } from 'ioredis';
import { z } from 'zod';
import { LoadBalancer } from '../maintenance/load-balancer.ts';

/** The node port, and the port of the load balancer in front of it. */
const PORT = 30_299;
/** It must resolve to 127.0.0.1. `localhost` would not do, because redis-py verifies that name as an IP address. */
export const PUBLIC_NAME = 'redis.undermoon.test';
/** The only address that the clients know. */
export const CLUSTER_ADDRESS: string = `${PUBLIC_NAME}:${PORT}`;
const WAIT = { timeoutMs: 180_000 };
/** Enough consecutive writes to have reached each of a client's keys. */
const STREAK = 6;

const PROGRAMS = [
  { name: 'ioredis', file: 'ioredis-load.cjs', findRuntime: findNode },
  // It does not resend a command that crosses the close of a stopping proxy.
  {
    name: 'node-redis',
    file: 'node-redis-load.cjs',
    findRuntime: findNode,
    plannedError: /^Socket closed unexpectedly/,
  },
  { name: 'redis-py', file: 'redis_py_load.py', findRuntime: findPython },
  { name: 'go-redis', file: 'go_redis_load.go', findRuntime: findGo },
  { name: 'lettuce', file: 'lettuce_cluster_load.java', findRuntime: findJava },
];

const nodeSchema = z.object({
  status: z.object({ addresses: z.array(z.object({ type: z.string(), address: z.string() })) }),
});

/** Downloads the client libraries, which a lab cannot. Returns the programs that can run, and prints the others. */
export function installExternalClients(): ClientProgram[] {
  return PROGRAMS.flatMap(({ findRuntime, ...program }) => {
    const runtime = findRuntime();
    if ('missing' in runtime) {
      console.info(`${program.name}: skipped, ${runtime.missing}`);
      return [];
    }
    // A first compilation in the busy lab could take longer than a client may need for its first writes.
    if (findRuntime === findGo)
      execFileSync('go', ['build', '-o', '/dev/null', program.file], { cwd: CLIENTS });
    return [{ ...program, runtime }];
  });
}

/** The cluster clients of five libraries, which reach the external Service through a load balancer and verify its name. */
export class ExternalClients implements Disposable {
  readonly #clients: ClientProcess[] = [];
  readonly #balancer = new LoadBalancer();
  readonly #directory = mkdtempSync(path.join(tmpdir(), 'undermoon-external-'));

  async start(kubernetes: KubernetesClient, password: string, ca: string): Promise<void> {
    const { items } = await kubernetes.list(KINDS.node);
    this.#balancer.backends = items
      .flatMap((node) => nodeSchema.parse(node).status.addresses)
      .flatMap(({ type, address }) => (type === 'InternalIP' ? `${address}:${PORT}` : []));
    await this.#balancer.listen(PORT);
    const caFile = path.join(this.#directory, 'ca.crt');
    writeFileSync(caFile, ca);
    for (const program of installExternalClients()) {
      const client = new ClientProcess(program, {
        clusterAddress: CLUSTER_ADDRESS,
        sentinels: [],
        masterName: '',
        database: 0,
        password,
        sentinelPassword: undefined,
        caFile,
        hasTimeouts: true,
      });
      this.#clients.push(client);
      // Runtimes that start together starve the proxies.
      await waitForWrites(client);
    }
  }

  /** Waits until every client writes. Returns their errors and longest pauses since the last call. */
  async settle(stopsProxies: boolean): Promise<{ errors: string[]; summary: string }> {
    await Promise.all(this.#clients.map(waitForWrites));
    const results = this.#clients.map(({ program: { name, plannedError }, failures, progress }) => {
      const pauses = progress.slice(1).map((time, index) => time - (progress[index] ?? time));
      progress.splice(0, pauses.length);
      const summary = `${name} ${failures.length} errors, ${(Math.max(...pauses) / 1000).toFixed(1)} s`;
      if (stopsProxies && plannedError?.test(failures[0] ?? '')) failures.shift();
      return { errors: failures.splice(0).map((error) => `external ${name}: ${error}`), summary };
    });
    return {
      errors: results.flatMap(({ errors }) => errors),
      summary: results.map(({ summary }) => summary).join('; '),
    };
  }

  /** Throws unless `reader` finds every acknowledged write. Returns their number. */
  async verify(reader: Redis): Promise<number> {
    let count = 0;
    for (const { program, keys, acknowledged } of this.#clients) {
      const expected = [...acknowledged];
      const lists = await Promise.all(keys.map((key) => reader.lrange(key, 0, -1)));
      const stored = new Set(lists.flat());
      const lost = expected.filter((number) => !stored.has(number));
      assert.deepEqual(lost, [], `${program.name} lost writes`);
      count += expected.length;
    }
    return count;
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients) client[Symbol.dispose]();
    this.#balancer.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

async function waitForWrites(client: ClientProcess): Promise<void> {
  const { program, acknowledged, failures, log } = client;
  const count = acknowledged.length + STREAK;
  const isSettled = (): boolean => acknowledged.length >= count || !client.isRunning;
  await until(`${program.name} writes`, isSettled, WAIT).catch(() => undefined);
  const details = [...failures.slice(-3), ...log].join('\n');
  assert(acknowledged.length >= count, `${program.name} does not write:\n${details}`);
}
