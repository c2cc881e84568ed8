// Only one import or restore writes to a cluster at a time. Its lease is a named connection to each master, which it
// keeps active. Unlike a key, that outlasts a flush, and ends as soon as its process does. The holder of an idle lease,
// which is suspended or cut off, is fenced by killing its connections: it never opens them again.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { hostname } from 'node:os';
import { setTimeout as wait } from 'node:timers/promises';

import { AdminError } from '@undermoon/admin';
import { requireDefined, sleep, withDeadline } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { toServerDatabase } from '@undermoon/slots/internal';

import { FlushWatch } from './flush-watch.ts';
import { ImportClient, withClient, type Writer } from './import-client.ts';
import { ImportTurns } from './import-turns.ts';
import { listOwners, type TargetServers } from './target-clients.ts';

/** What holds a lease. */
export type LeaseKind = 'import' | 'restore';

interface Cluster extends TargetServers {
  readonly name: string;
}

/** An import or a restore that has connections to a master. */
interface Holder {
  /** For messages. */
  description: string;
  idleSeconds: number;
  readonly clientIds: string[];
}

const LEASE_SECONDS = 30;
const RENEWAL_INTERVAL_MS = 250;
/** `confirm` trusts a renewal for this long. */
const TRUSTED_MS = 5000;
/** A holder that has just ended, or has just noticed a flush, gets this long to disconnect. */
const HANDOVER_MS = 1500;
const RETRY_DELAY_MS = 100;
/** Other releases read these names, so keep the prefix and the ID. An import of 0.1 has only `copy` connections. */
const HOLDER_NAME = /^um-(?:copy|lease)-import-([\da-f]{8})(?:-v1\/(\w+)\/([\w.-]*)\/(\d+))?/;

/** The exclusive right to import or restore into a cluster. It is also lost if a watched database is flushed. */
export class TargetLease implements Writer {
  /** The prefix for the `taskId` of transfers, by which they are fenced. */
  readonly taskId: string;
  /** The name for other connections that write. */
  readonly clientName: string;
  /** Rejects once the lease is lost. */
  readonly lost: Promise<never>;
  readonly #cluster: Cluster;
  readonly #clients: readonly ImportClient[];
  readonly #turns: ReadonlyMap<string, ImportTurns>;
  readonly #watches: FlushWatch[] = [];
  readonly #ended = new AbortController();
  #renewal: Promise<void> = Promise.resolve();
  #renewedAt = performance.now();

  private constructor(cluster: Cluster, id: string, clients: readonly ImportClient[]) {
    this.taskId = `import-${id}`;
    this.clientName = `um-copy-${this.taskId}`;
    this.#cluster = cluster;
    this.#clients = clients;
    const schedule = { id, pauseEndsMs: 0, onError: (error: unknown) => this.#end(error) };
    this.#turns = new Map(clients.map((each) => [each.address, new ImportTurns(each, schedule)]));
    const { signal } = this.#ended;
    this.lost = once(signal, 'abort').then((): never => {
      throw signal.reason;
    });
    this.lost.catch(() => undefined);
    this.#keepAlive().catch(() => undefined);
  }

  /** @throws AdminError IMPORT if another import or restore has the lease */
  static acquire(
    cluster: Cluster,
    kind: LeaseKind,
    leaseSeconds: number = LEASE_SECONDS,
  ): Promise<TargetLease> {
    const id = randomBytes(4).toString('hex');
    const clientName = `um-lease-import-${id}-v1/${kind}/${hostname().replaceAll(/[^\w.-]/g, '')}/${process.pid}`;
    return retryWhileHeld(cluster, async () => {
      const clients = cluster.nodes.map(
        ({ address }) => new ImportClient(address, cluster.access, 0, { clientName }),
      );
      let holder: Holder | null = null;
      try {
        // Each candidate names its connection before it lists the others, so of two, at least one sees the other.
        for (const client of clients) holder ??= await evictIdleHolders(client, id, leaseSeconds);
        if (holder === null) return new TargetLease(cluster, id, clients);
      } catch (error) {
        for (const client of clients) client.close();
        throw error;
      }
      for (const client of clients) client.close();
      return holder;
    });
  }

  /** Starts to watch databases of the cluster for flushes. Call it before the first write. */
  watch(databases: readonly number[]): Promise<void> {
    for (const database of new Set(databases)) {
      for (const { address } of listOwners(this.#cluster, database)) {
        const client = new ImportClient(address, this.#cluster.access, toServerDatabase(database));
        this.#watches.push(new FlushWatch(client, database));
      }
    }
    return this.check();
  }

  /** Runs a watcher until the lease ends. If it rejects, the lease is lost with its error. */
  endOnFailure(watch: (ended: AbortSignal) => Promise<void>): void {
    watch(this.#ended.signal).catch((error: unknown) => this.#end(error));
  }

  /**
   * Checks with the masters that the lease has been held, and nothing flushed, until now.
   * @throws AdminError IMPORT
   */
  check(): Promise<void> {
    this.#renewal = this.#renewal.then(() =>
      this.#renew().catch((error: unknown) => this.#end(error)),
    );
    return this.#renewal.then(() => this.throwIfLost());
  }

  /** Like `check`, but it trusts a recent renewal. Call it before a new connection writes. */
  async confirm(): Promise<void> {
    this.throwIfLost();
    if (performance.now() - this.#renewedAt > TRUSTED_MS) await this.check();
  }

  /** @throws AdminError IMPORT if the lease is known to be lost */
  throwIfLost(): void {
    this.#ended.signal.throwIfAborted();
  }

  /** Returns the gate for the writes to a master. */
  getTurns(address: string): ImportTurns {
    return requireDefined(this.#turns.get(address));
  }

  /** @throws AdminError IMPORT if the lease is lost first */
  async inTurn<T>(address: string, request: () => Promise<T>): Promise<T> {
    const turns = this.getTurns(address);
    while (!turns.enter())
      await Promise.race([new Promise<void>((resolve) => turns.whenOpen(resolve)), this.lost]);
    try {
      return await request();
    } finally {
      turns.leave();
    }
  }

  /** Call it once nothing is written anymore. */
  async release(): Promise<void> {
    this.#end(new AdminError('IMPORT', `the lease on cluster ${this.#cluster.name} was released`));
    const stopped = Promise.all(this.#turns.values().map((turns) => turns.stop()));
    await withDeadline(systemClock, RENEWAL_INTERVAL_MS, stopped, () => []);
    for (const client of this.#clients) client.close();
    for (const { client } of this.#watches) client.close();
  }

  #end(reason: unknown): void {
    this.#ended.abort(reason);
  }

  async #keepAlive(): Promise<void> {
    for (;;) {
      await sleep(systemClock, RENEWAL_INTERVAL_MS, this.#ended.signal);
      await this.check();
    }
  }

  async #renew(): Promise<void> {
    this.throwIfLost();
    const startedAt = performance.now();
    const { name } = this.#cluster;
    await Promise.all(this.#clients.map((client) => client.call('PING'))).catch(
      (cause: unknown) => {
        if (!(cause instanceof AdminError)) throw cause;
        const message = `lost the lease on cluster ${name}, because a master has failed, or another import or restore has taken over: ${cause.message}`;
        throw new AdminError('IMPORT', message, { cause });
      },
    );
    const flushed = await Promise.all(this.#watches.map((watch) => watch.poll()));
    const watch = this.#watches[flushed.indexOf(true)];
    if (watch !== undefined) {
      const message = `cluster ${name} was flushed, so database ${watch.database} of ${watch.client.address} may have lost the keys that were written`;
      throw new AdminError('IMPORT', message);
    }
    this.#renewedAt = startedAt;
  }
}

/**
 * Checks that a lease could be acquired, and changes nothing.
 * @throws AdminError IMPORT
 */
export async function checkNoLease(cluster: Cluster): Promise<void> {
  await retryWhileHeld(cluster, async () => {
    const lists = await Promise.all(
      cluster.nodes.map(({ address }) => withClient(address, cluster.access, listHolders)),
    );
    const holders = lists.flatMap((byId) => [...byId.values()]);
    return holders.find(({ idleSeconds }) => idleSeconds < LEASE_SECONDS) ?? null;
  });
}

async function retryWhileHeld<T extends TargetLease | null>(
  { name }: Cluster,
  attempt: () => Promise<T | Holder>,
): Promise<T> {
  const deadline = performance.now() + HANDOVER_MS;
  for (;;) {
    const result = await attempt();
    if (!isHolder(result)) return result;
    if (performance.now() > deadline) {
      const { description, idleSeconds } = result;
      const advice =
        idleSeconds < 2
          ? 'Stop it, or wait until it has finished'
          : `It has stopped responding, and loses its lease in ${LEASE_SECONDS - idleSeconds} s`;
      throw new AdminError('IMPORT', `${description} is writing to cluster ${name}. ${advice}`);
    }
    // Two candidates that have seen each other must not collide again.
    await wait(RETRY_DELAY_MS * (0.5 + Math.random()));
  }
}

function isHolder(value: Holder | TargetLease | null): value is Holder {
  return value !== null && 'clientIds' in value;
}

/** Returns another holder that is active. If there is none, it kills the connections of the idle ones. */
async function evictIdleHolders(
  client: ImportClient,
  ownId: string,
  leaseSeconds: number,
): Promise<Holder | null> {
  const byId = await listHolders(client);
  byId.delete(ownId);
  const others = [...byId.values()];
  const active = others.find(({ idleSeconds }) => idleSeconds < leaseSeconds);
  if (active !== undefined) return active;
  for (const id of others.flatMap(({ clientIds }) => clientIds))
    await client.call('CLIENT', 'KILL', 'ID', id);
  return null;
}

async function listHolders(client: ImportClient): Promise<Map<string, Holder>> {
  const holders = new Map<string, Holder>();
  for (const line of (await client.callText('CLIENT', 'LIST')).split('\n')) {
    const read = (field: string): string =>
      new RegExp(`(?:^| )${field}=(\\S*)`).exec(line)?.[1] ?? '';
    const [, id, kind, host, pid] = HOLDER_NAME.exec(read('name')) ?? [];
    if (id === undefined) continue;
    const holder: Holder = holders.get(id) ?? {
      description: `the import ${id} (from ${read('addr')})`,
      idleSeconds: Infinity,
      clientIds: [],
    };
    holders.set(id, holder);
    if (kind !== undefined) holder.description = `the ${kind} ${id} (process ${pid} on ${host})`;
    holder.idleSeconds = Math.min(holder.idleSeconds, Number(read('idle')));
    holder.clientIds.push(read('id'));
  }
  return holders;
}
