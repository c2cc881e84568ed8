// One server of each shard, its head, replicates from this process, so it expires nothing by itself. The others
// replicate from the head. They can therefore replace it, and after a promotion they continue without a full sync.
//
// A position counts only while the server's replication ID starts with the shard's lineage. A server that has restarted
// or been a master since has another ID, and may have expired keys that the primary has kept.
import { Buffer } from 'node:buffer';
import { createHash, randomBytes } from 'node:crypto';

import type { NodeAccess } from '@undermoon/admin';
import { toAddress } from '@undermoon/admin/internal';
import type { PromotedShard } from '@undermoon/broker-api/client';
import { OWNER_KEY, STANDBY_KEY } from '@undermoon/cluster-meta';
import { getErrorMessage, sleep, type Logger } from '@undermoon/runtime';
import { isDeepEqual, systemClock } from '@undermoon/runtime/node';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import type { Archive } from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import { BackupError } from '../errors.ts';
import { checkEngine } from '../replay/engine.ts';
import type { ReplicaLink } from '../replay/replica-link.ts';
import type { LastCommands } from './final-cut.ts';
import { LogReader } from './log-path.ts';
import {
  encodeBatch,
  listSelected,
  parsePosition,
  type Hold,
  type LogPlace,
  type Position,
} from './position.ts';
import type { ReplicaPort } from './replica-port.ts';
import { isFollowing, StandbyServer } from './standby-server.ts';

/** A server acknowledges every second, also while it loads. */
const SILENCE_MS = { replaying: 10_000, loading: 120_000 };
/** How long a promotion waits for a replica. One that takes longer is synced by its proxy. */
const REPLICA_WAIT_MS = 2000;

export interface ShardOptions {
  /** The cluster's name and ID, as in an owner mark. */
  readonly owner: string;
  readonly access: NodeAccess;
  readonly port: ReplicaPort;
  readonly logger: Logger;
}

interface Head {
  readonly server: StandbyServer;
  readonly link: ReplicaLink;
  position: Position;
  /** The highest database that the server is known to have. */
  checkedDatabase: number;
}

type Info = ReadonlyMap<string, string>;
type Sample = readonly [server: StandbyServer, info: Info];

/** The servers of one shard of a standby. Calls must not overlap. */
export class StandbyShard {
  readonly id: number;
  readonly reader: LogReader = new LogReader();
  /** The servers other than the head that do not replicate from it, as of the last `check`. */
  missingReplicas = 0;
  /** True if no server had keys at the last `check`, and all replied. */
  isEmpty = false;
  /** Why a server is unusable, or `null`. */
  #serverError: string | null = null;
  readonly #options: ShardOptions;
  readonly #lineage: string;
  #servers: readonly StandbyServer[] = [];
  #head: Head | null = null;
  /** By address, on the monotonic clock. */
  readonly #downSince = new Map<string, number>();

  constructor(id: number, options: ShardOptions) {
    this.id = id;
    this.#options = options;
    this.#lineage = createHash('sha256')
      .update(`${options.owner} ${id}`)
      .digest('hex')
      .slice(0, 20);
  }

  /** `null` while no server has usable data. */
  get position(): Position | null {
    return this.#head?.position ?? null;
  }

  /** Why its data differs from the primary's, or `null`. */
  get difference(): string | null {
    const { rejectedBy, repairedFrom } = this.position ?? {};
    if (rejectedBy === undefined) return null;
    const when = repairedFrom === undefined ? '' : " from the primary's next snapshot";
    return `Redis server ${rejectedBy} has rejected commands of the log, so its data differs from the primary's. Its own log names them. Shard ${this.id} will be loaded again${when}`;
  }

  get error(): string | null {
    return this.difference ?? this.#serverError;
  }

  /** Lists the servers that have not replied for this long. */
  listLost(afterMs: number): string[] {
    return this.#servers
      .map(({ address }) => address)
      .filter((each) => performance.now() - (this.#downSince.get(each) ?? Infinity) > afterMs);
  }

  setServers(addresses: readonly string[]): void {
    const before = this.#servers;
    this.#servers = addresses.map(
      (address) =>
        before.find((server) => server.address === address) ??
        new StandbyServer(address, this.#options.access),
    );
    for (const server of before.filter((each) => !this.#servers.includes(each))) {
      if (server === this.#head?.server) this.#detach();
      this.#downSince.delete(server.address);
      server.close();
    }
  }

  /** Keeps the link alive, or else continues on the server with the most data. Then points the others at the head. */
  async check(): Promise<void> {
    this.#serverError = null;
    await this.#send(Buffer.alloc(0)).catch(() => undefined);
    const samples = await this.#sample();
    this.isEmpty =
      samples.length === this.#servers.length &&
      samples.every(([, info]) => info.get('loading') === '0' && !hasKeys(info));
    const usable = samples
      .filter(([, info]) => this.#isReplaying(info))
      .toSorted(([, a], [, b]) => getOffset(b) - getOffset(a));
    for (const [server] of usable) if (this.#head === null) await this.#resume(server);
    const head = this.#head?.server;
    const replicas = samples.filter(([server]) => server !== head);
    const linked = replicas.filter(([, info]) => head && isLinked(info, head));
    this.missingReplicas = this.#servers.length - 1 - linked.length;
    if (head === undefined) return;
    await this.#recordRejections(samples);
    for (const sample of replicas.filter(([, info]) => needsMaster(info, head))) {
      await this.#checkErasable(sample)
        .then(() => sample[0].followServer(head))
        .catch((error: unknown) => (this.#serverError = getErrorMessage(error)));
    }
  }

  /** Brings `difference` up to date for the head. Unlike `check`, it fails if that does not reply. */
  async checkHead(): Promise<void> {
    const { server } = this.#requireHead();
    await this.#recordRejections([[server, await server.fetchInfo()]]);
  }

  /** Checks whether loading the shard from a mark's snapshot can end a difference. */
  async canRepair(archive: Archive, mark: Mark): Promise<boolean> {
    const { rejectedBy, repairedFrom } = this.position ?? {};
    if (rejectedBy === undefined) return false;
    return (await this.reader.findEnds(archive, mark)).root.name !== repairedFrom;
  }

  /** Replaces the shard's data by the snapshot that a mark's history starts with. */
  async load(archive: Archive, mark: Mark): Promise<void> {
    const { root, timeline } = await this.reader.findEnds(archive, mark);
    // This shows whether all objects exist, before any data is given up.
    const history = await archive.findHistory(mark.timeline, mark.offset);
    const samples = await this.#sample();
    const sample = samples.find(([server]) => server === this.#head?.server) ?? samples[0];
    if (sample === undefined)
      throw new BackupError(
        'REPLAY',
        `no server of shard ${this.id} replies: ${this.#serverError}`,
      );
    const [server, info] = sample;
    checkEngine([history], info, `Redis server ${server.address}`);
    await this.#checkErasable(sample);
    await server.checkDatabase(Math.max(BOOKKEEPING_DATABASE, root.database ?? 0));
    for (const [each] of samples) await each.configure(timeline.encodings);
    this.#options.logger.info({ shard: this.id, address: server.address }, 'loading a snapshot');
    const repairedFrom = this.position?.rejectedBy === undefined ? undefined : root.name;
    this.#detach();
    const link = await this.#options.port.connect(server);
    link.socket.setTimeout(SILENCE_MS.loading, () => link.socket.destroy());
    await link
      .sendSnapshot(this.#createId(), archive.readSnapshot(root))
      .catch((error: unknown) => {
        link.socket.destroy();
        throw error;
      });
    const { name, replicationId, start, database = 0 } = root;
    const place = { replicationId, offset: start, timeline: name, listFrom: start };
    const position = { ...place, lineage: this.#lineage, database, sequence: mark.sequence };
    const rejectedBefore = countByRunId(await this.#sample());
    this.#attach({ server, link, position: { ...position, rejectedBefore, repairedFrom } });
    await this.apply(Buffer.alloc(0), place, mark.sequence);
  }

  /** Applies the log from the position to a place, completely or not at all. */
  async apply(log: Buffer, place: LogPlace, sequence: number): Promise<void> {
    await this.#store(log, { ...place, sequence, hold: undefined });
  }

  /** Stores with the position what a later process needs to be promoted there, or removes that. */
  async hold(hold: Hold | undefined): Promise<void> {
    await this.#store(Buffer.alloc(0), { hold });
  }

  async #store(log: Buffer, changes: Partial<Position>): Promise<void> {
    const head = this.#requireHead();
    const before = head.position.database;
    const database = (await this.#checkDatabases(head, log)).at(-1) ?? before;
    const position = { ...head.position, ...changes, database };
    const text = JSON.stringify(position);
    // With this mark, the data of a server that leaves the standby keeps no other shard from using it.
    const owner = ['SET', OWNER_KEY, `${this.#options.owner} released`];
    await this.#send(encodeBatch(before, log, [['SET', STANDBY_KEY, text], owner]));
    await this.#expectPosition(head, text);
    head.position = position;
  }

  /** Returns the records of transactions across shards at the position. See `StandbyServer.fetchRecords`. */
  fetchRecords(): Promise<Buffer[][]> {
    return this.#requireHead().server.fetchRecords();
  }

  /**
   * Applies the last commands, after which the shard has no position, and makes the head a master.
   * @param mustMatch Throws instead if the head has rejected a command. The shard then has to be loaded again.
   * @returns That master, and the replicas that have all of its data.
   */
  async promote(
    { log, settledBytes, bookkeeping }: LastCommands,
    mustMatch: boolean,
  ): Promise<PromotedShard['servers']> {
    const head = this.#requireHead();
    const { server: master, position } = head;
    await this.#checkDatabases(head, log);
    const owner = ['SET', OWNER_KEY, `${this.#options.owner} member`];
    const last = [...bookkeeping, ['DEL', STANDBY_KEY], owner];
    await this.#send(encodeBatch(position.database, log, last, settledBytes));
    await this.#expectPosition(head, null);
    try {
      if (mustMatch && hasRejected(position, await master.fetchInfo()))
        throw master.createError(
          'has rejected commands of the log, so the standby is loaded again',
        );
    } catch (error) {
      this.#detach();
      throw error;
    }
    const candidates = this.#servers.filter(
      (server) => server !== master && !this.#downSince.has(server.address),
    );
    await master.promote();
    this.#detach();
    const info = await master.fetchInfo();
    const replicas = await Promise.all(
      candidates.map((each) => waitForReplica(each, master, info)),
    );
    return [[master, info] as const, ...replicas.flat()].map(([{ address }, own]) => ({
      address: toAddress(address),
      runId: own.get('run_id') ?? '',
    }));
  }

  close(): void {
    this.setServers([]);
  }

  async #resume(server: StandbyServer): Promise<void> {
    if (parsePosition(await server.fetchPosition(), this.#lineage) === null) return;
    const link = await this.#options.port.connect(server);
    try {
      // The server has no other master now, so the position stays as it is read.
      const position = parsePosition(await server.fetchPosition(), this.#lineage);
      if (position === null || !link.handshake.replicationId.startsWith(this.#lineage)) return;
      // Under the old ID, a server that was ahead of this one would pass for its replica.
      await link.resume(this.#createId());
      this.#attach({ server, link, position });
    } finally {
      if (this.#head?.link !== link) link.socket.destroy();
    }
  }

  #attach(head: Omit<Head, 'checkedDatabase'>): void {
    this.#head = { ...head, checkedDatabase: BOOKKEEPING_DATABASE };
  }

  /**
   * A server only counts the commands that it rejects. The position has the counts to compare with, so a rejection is
   * also found if this process, or its link, ends right after it.
   */
  async #recordRejections(samples: readonly Sample[]): Promise<void> {
    const { server: head, position } = this.#requireHead();
    const id = samples.find(([server]) => server === head)?.[1].get('master_replid');
    if (id === undefined || position.rejectedBy !== undefined) return;
    // The others get new data from the head.
    const [rejecting] = samples.filter(
      ([, info]) => info.get('master_replid') === id && hasRejected(position, info),
    );
    if (rejecting !== undefined)
      return await this.#store(Buffer.alloc(0), { rejectedBy: rejecting[0].address });
    const rejectedBefore = { ...position.rejectedBefore, ...countByRunId(samples) };
    if (!isDeepEqual(rejectedBefore, position.rejectedBefore ?? {}))
      await this.#store(Buffer.alloc(0), { rejectedBefore });
  }

  #detach(): void {
    this.#head?.link.socket.destroy();
    this.#head = null;
  }

  #requireHead(): Head {
    if (this.#head !== null) return this.#head;
    throw new BackupError('REPLAY', `no server of shard ${this.id} has its data`);
  }

  async #send(commands: Buffer): Promise<void> {
    const { link } = this.#requireHead();
    const timer = setTimeout(() => link.socket.destroy(), SILENCE_MS.replaying);
    try {
      await link.send(commands);
      await link.drain();
    } catch (error) {
      this.#detach();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  /** A server acknowledges a transaction that it has discarded, too. */
  async #expectPosition({ server }: Head, text: string | null): Promise<void> {
    try {
      if ((await server.fetchPosition()) === text) return;
      throw server.createError(
        "does not know a command of the log. Give it the primary's version and modules",
      );
    } catch (error) {
      this.#detach();
      throw error;
    }
  }

  async #checkDatabases(head: Head, log: Buffer): Promise<number[]> {
    const selected = listSelected(log);
    const highest = selected.reduce((a, b) => Math.max(a, b), head.checkedDatabase);
    if (highest > head.checkedDatabase) await head.server.checkDatabase(highest);
    head.checkedDatabase = highest;
    return selected;
  }

  /** The broker avoids servers with foreign data, but only as far as it has surveyed them. */
  async #checkErasable([server, info]: Sample): Promise<void> {
    if (!hasKeys(info) || info.get('role') !== 'master' || (await server.hasOwner())) return;
    throw server.createError(
      'has keys that are not from a cluster. Empty it, if they are not needed',
    );
  }

  #isReplaying(info: Info): boolean {
    const isOwn = info.get('master_replid')?.startsWith(this.#lineage) === true;
    return isOwn && info.get('role') === 'slave' && info.get('loading') === '0';
  }

  #createId(): string {
    return this.#lineage + randomBytes(10).toString('hex');
  }

  async #sample(): Promise<Sample[]> {
    const samples = this.#servers.map(async (server): Promise<Sample[]> => {
      const { address } = server;
      try {
        const info = await server.fetchInfo();
        this.#downSince.delete(address);
        return [[server, info]];
      } catch (error) {
        this.#serverError = getErrorMessage(error);
        if (!this.#downSince.has(address)) this.#downSince.set(address, performance.now());
        return [];
      }
    });
    return (await Promise.all(samples)).flat();
  }
}

/** A replica has the master's new replication ID once it has reconnected. */
async function waitForReplica(
  server: StandbyServer,
  master: StandbyServer,
  of: Info,
): Promise<Sample[]> {
  for (const end = performance.now() + REPLICA_WAIT_MS; performance.now() < end;) {
    const info = await server.fetchInfo().catch(() => null);
    if (info === null) break;
    const isSame = info.get('master_replid') === of.get('master_replid');
    if (isSame && isLinked(info, master) && getOffset(info) >= getOffset(of))
      return [[server, info]];
    await sleep(systemClock, 20);
  }
  return [];
}

/** A link that stays down may need the password, which can have been rotated. */
function needsMaster(info: Info, master: StandbyServer): boolean {
  return !isFollowing(info, master) || Number(info.get('master_link_down_since_seconds')) > 5;
}

function isLinked(info: Info, master: StandbyServer): boolean {
  return isFollowing(info, master) && info.get('master_link_status') === 'up';
}

function hasKeys(info: Info): boolean {
  return [...info.keys()].some((name) => /^db\d+$/.test(name));
}

function getOffset(info: Info): number {
  return Number(info.get('master_repl_offset'));
}

function countRejected(info: Info): number {
  return Number(info.get('unexpected_error_replies') ?? 0);
}

function countByRunId(samples: readonly Sample[]): Record<string, number> {
  return Object.fromEntries(
    samples.map(([, info]) => [info.get('run_id') ?? '', countRejected(info)]),
  );
}

function hasRejected({ rejectedBefore }: Position, info: Info): boolean {
  return countRejected(info) > (rejectedBefore?.[info.get('run_id') ?? ''] ?? 0);
}
