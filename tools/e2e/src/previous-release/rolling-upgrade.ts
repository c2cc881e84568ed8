// Follows docs/operations/upgrades.md to this release and back, under stock clients. No command may fail.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { CheckedWriter, freePort, until } from '@undermoon/testkit';
import { untilHealthy } from '../cluster-state.ts';
import { openIoredis } from '../ioredis-client.ts';
import { openNodeRedis } from '../node-redis-client.ts';
import { Application } from './application.ts';
import { CURRENT, readVersion } from './checkout.ts';
import { type Host, MixedCluster, WAIT } from './mixed-cluster.ts';

export async function upgradeAndRollBack(previous: string): Promise<string> {
  await using cluster = await MixedCluster.start(previous);
  const nodes = cluster.hosts.map(({ address }) => address);
  const clients = [
    await openIoredis({ nodes, protocol: 2, slotsTimeoutMs: WAIT.timeoutMs }),
    await openNodeRedis({ nodes, protocol: 3 }),
  ];
  const { timeoutMs } = WAIT;
  const writer = new CheckedWriter({ clients, prefix: 'w', workers: 8, paceMs: 20, timeoutMs });
  const run = new UpgradeRun(cluster, writer);
  try {
    await run.start();
    await run.switchTo(CURRENT, previous);
    await run.switchTo(previous, CURRENT);
    await writer.verify();
    return `${writer.acknowledged} writes and ${run.rounds} rounds of commands across shards`;
  } catch (error) {
    console.error(`the logs are in ${cluster.saveLogs()}`);
    throw error;
  } finally {
    await Promise.all([writer.stop(), run.stop()]);
    await Promise.all(clients.map((client) => client.close()));
  }
}

class UpgradeRun {
  readonly #cluster: MixedCluster;
  readonly #writer: CheckedWriter;
  readonly #applications: ReadonlyMap<Host, Application>;

  constructor(cluster: MixedCluster, writer: CheckedWriter) {
    this.#cluster = cluster;
    this.#writer = writer;
    this.#applications = new Map(
      cluster.hosts.map((host) => [host, new Application(host.standaloneAddress)]),
    );
  }

  get rounds(): number {
    return this.#all.reduce((sum, { rounds }) => sum + rounds, 0);
  }

  get #all(): Application[] {
    return [...this.#applications.values()];
  }

  async start(): Promise<void> {
    await Promise.all(this.#all.map((each) => each.start()));
    await this.#check('the previous release');
  }

  async stop(): Promise<void> {
    await Promise.all(this.#all.map((each) => each.stop()));
  }

  /** Moves every process from the checkout `from` to the checkout `to`. */
  async switchTo(to: string, from: string): Promise<void> {
    const cluster = this.#cluster;
    const version = readVersion(to);
    const addresses = cluster.hosts.map(({ address }) => address);
    if (to === CURRENT) {
      const tooEarly = cluster.run(to, 'upgrade', 'demo', '--run', 'false');
      await assert.rejects(tooEarly, /nothing was restarted.*Upgrade every broker first/);
    }
    await cluster.restartBroker(to);
    await this.#check(`the broker on ${version}`, from);
    await cluster.restartCoordinators(to);
    await this.#check(`the coordinators on ${version}`, from);
    await this.#restartHosts(to, addresses.slice(1));
    await this.#check(`one host on ${version}`, from);
    // Slots migrate from each release to the other.
    for (const shards of ['4', '3']) {
      await cluster.run(to, 'cluster', 'scale', 'demo', '--shards', shards, '--yes');
      await this.#check(`${shards} shards on both releases`);
    }
    await this.#restartHosts(to, addresses.slice(0, 1));
    await this.#check(`every host on ${version}`, to);
    const { proxies } = JSON.parse(await cluster.run(to, 'status', '--json')) as {
      proxies: { version: string }[];
    };
    assert.deepEqual(new Set(proxies.map((proxy) => proxy.version)), new Set([version]));
  }

  /** Runs `undermoon upgrade`, whose restart command calls back into this process. */
  async #restartHosts(root: string, done: readonly string[]): Promise<void> {
    const failures: unknown[] = [];
    const server = createServer((request, response) => {
      this.#restartHost(request.url?.slice(1), root).then(
        () => response.end(),
        (error: unknown) => failures.push(error) && response.destroy(),
      );
    });
    const port = await freePort();
    await once(server.listen(port, '127.0.0.1'), 'listening');
    const command = `node -e 'fetch("http://127.0.0.1:${port}/{address}").then((r) => r.text())'`;
    try {
      await this.#cluster.run(root, 'upgrade', 'demo', '--done', done.join(), '--run', command);
    } catch (error) {
      throw failures[0] ?? error;
    } finally {
      server.close();
    }
  }

  async #restartHost(address: string | undefined, root: string): Promise<void> {
    const [host, application] =
      [...this.#applications].find(([each]) => each.address === address) ?? assert.fail(address);
    await this.#check(`${address} drained`);
    await application.stop();
    await this.#cluster.restartHost(host, root);
    await untilHealthy(this.#cluster, WAIT.timeoutMs);
    await application.start();
  }

  /**
   * Checks that no command has failed so far, and that messages now reach every proxy from every proxy.
   * @param cli A checkout whose `status` must find the cluster healthy.
   */
  async #check(title: string, cli?: string): Promise<void> {
    const all = this.#all;
    await untilHealthy(this.#cluster, WAIT.timeoutMs);
    await this.#writer.waitForWrites(performance.now(), WAIT.timeoutMs, 5);
    await Promise.all(all.map((each) => each.waitForRounds(2)));
    const starts = all.map(({ published }) => published.length);
    await Promise.all(all.map((each) => each.waitForRounds(3)));
    const errors = [...this.#writer.getErrors().map(String), ...all.flatMap((each) => each.errors)];
    assert.deepEqual(errors.slice(0, 10), [], `${title}: ${errors.length} commands failed`);
    const messages = all.flatMap(({ published }, index) => published.slice(starts[index]));
    const isDelivered = (): boolean =>
      all.every(({ received }) => messages.every((message) => received.has(message)));
    await until(`${title}: every message arrives`, isDelivered, { timeoutMs: 10_000 });
    if (cli !== undefined) assert.match(await this.#cluster.run(cli, 'status'), /demo: healthy/);
    console.info(`  ${title}`);
  }
}
