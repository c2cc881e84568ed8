// Models Redis replication: partial and full resyncs, broken links, persistence and restarts.

import {
  getAddressHost,
  getAddressPort,
  type NodeAddress,
  type ReplicationHistory,
} from '@undermoon/cluster-meta';
import { Process, type Machine, type Network, type SeededRandom } from '../engine/index.ts';
import { Dataset, PING, type ReplicationPosition, type Snapshot } from './dataset.ts';
import { ReplicaFeeds, type Feed, type Replica } from './replica-feeds.ts';

/** The data that survives a restart: nothing (`none`), the latest snapshot (`rdb`) or everything (`aof`). */
export type Persistence = 'none' | 'rdb' | 'aof';

/** The state of a replica's link, as reported by ROLE. */
export type LinkState = 'connect' | 'sync' | 'connected';

/** The environment shared by all servers. */
export interface RedisWorld {
  readonly network: Network;
  readonly random: SeededRandom;
  readonly serverAt: (address: NodeAddress) => RedisServer | undefined;
  readonly keyCount: number;
  readonly persistence: Persistence;
  /** Duration of a full resync. */
  readonly fullSyncMs: number;
  readonly trace: (text: () => string) => void;
  /** Called just before a full resync overwrites a server's data. */
  readonly onReplace: (values: readonly number[]) => void;
}

const CRON_MS = 1000;
const PING_MS = 10_000;
const REPL_TIMEOUT_MS = 60_000;
const SNAPSHOT_MS = 60_000;

/** A Redis server with its own simulated process. */
export class RedisServer implements Replica {
  readonly address: NodeAddress;
  readonly host: string;
  readonly port: number;
  readonly process: Process;
  master: RedisServer | null = null;
  link: LinkState = 'connect';
  /** Incremented on every start, full resync and promotion. */
  dataGeneration = 0;
  startedAt = 0;
  /** State of the in-memory replication ACL user, or `null` if it does not exist. */
  mark: 'on' | 'off' | null = null;
  #password: number | null = null;
  /** The password used to authenticate to the master, or `null` for the default user. */
  login: number | null = null;
  readonly #world: RedisWorld;
  #data: Dataset;
  readonly #feeds: ReplicaFeeds;
  /** The connection to the master, if this server is a replica. */
  #source: Feed | null = null;
  #attempt = 0;
  #isConnecting = false;
  #lastInputAt = 0;
  #lastPingAt = 0;
  #disk: Snapshot | null = null;
  #savedAt = 0;

  constructor(address: NodeAddress, machine: Machine, world: RedisWorld) {
    this.address = address;
    this.host = getAddressHost(address);
    this.port = getAddressPort(address);
    this.process = new Process(`redis ${address}`, machine);
    this.#world = world;
    this.#data = this.#newData();
    this.#feeds = new ReplicaFeeds(this.process, world.network);
  }

  /** Highest value of each key. */
  get values(): readonly number[] {
    return this.#data.values;
  }

  get offset(): number {
    return this.#data.offset;
  }

  get position(): ReplicationPosition {
    const { historyId, offset } = this.#data;
    return { historyId, offset };
  }

  /** The replication history, as in INFO replication. */
  get history(): ReplicationHistory {
    const { older } = this.#data;
    return {
      ...toHistoryPosition(this.position),
      older: older === null ? null : toHistoryPosition(older),
    };
  }

  get isPersistent(): boolean {
    return this.#world.persistence === 'aof';
  }

  get keyCount(): number {
    return this.values.filter((value) => value > 0).length;
  }

  /** The replication password, or `null` if none is set, as while the replica is connected. */
  get password(): number | null {
    return this.#password;
  }

  get isMaster(): boolean {
    return this.master === null;
  }

  /** The connected replicas and their acknowledged offsets. */
  get replicas(): readonly Feed[] {
    return this.#feeds.open;
  }

  /** Returns the highest value of a key in memory, or on disk if the server is down. */
  valueLeft(key: number): number {
    if (this.process.isRunning) return this.values[key] ?? 0;
    return this.#disk?.values[key] ?? 0;
  }

  start(): void {
    if (!this.process.start()) return;
    this.#data = this.#newData();
    if (this.#disk !== null) this.#data.load(this.#disk);
    // An RDB file stores the replication offset, which allows a partial resync. An AOF does not.
    if (this.#world.persistence === 'aof') this.#data.offset = 0;
    this.#data.branch(this.#newHistoryId());
    this.#feeds.forgetAll();
    this.#source = null;
    this.master = null;
    this.dataGeneration++;
    this.mark = null;
    this.#password = null;
    this.login = null;
    this.startedAt = this.process.machine.queue.now;
    this.#isConnecting = false;
    this.#lastPingAt = this.process.monotonicMs();
    this.process.after(this.#world.random.between(0, CRON_MS), () => this.#cron());
  }

  /** Kills the process. Replication peers are notified if the machine is still up. */
  kill(): void {
    if (!this.process.isRunning) return;
    const { isUp } = this.process.machine;
    // The latest writes are in the page cache and are lost only if the machine goes down.
    if (this.#world.persistence === 'aof' && isUp) this.#save();
    this.process.kill();
    if (!isUp) return;
    this.#feeds.endAll();
    if (this.#source !== null) this.#source.isOpen = false;
  }

  /** Discards the persisted data. */
  loseDisk(): void {
    this.#disk = null;
  }

  /** Applies a client write. Must only be called on a master. */
  write(key: number, value: number): void {
    this.#feeds.passOn(this.#data.write(key, value));
  }

  /** Enables the replication user. It has a password only while no replica is connected. */
  letIn(): void {
    this.mark = 'on';
    if (this.#feeds.open.length > 0) this.#password = null;
    else this.#password ??= this.#newHistoryId();
  }

  /** REPLICAOF NO ONE. */
  promote(): void {
    if (this.master === null) return;
    this.#leaveMaster();
    this.master = null;
    this.#data.branch(this.#newHistoryId());
    this.dataGeneration++;
    this.#feeds.endAll();
  }

  /** REPLICAOF host port. */
  follow(address: NodeAddress): void {
    const master = this.#world.serverAt(address) ?? null;
    if (master === null || master === this || this.master === master) return;
    this.#leaveMaster();
    this.#feeds.endAll();
    this.master = master;
    this.link = 'connect';
    this.#connect();
  }

  take(feed: Feed, entries: readonly number[]): void {
    if (this.#source !== feed || !feed.isOpen) return;
    this.#lastInputAt = this.process.monotonicMs();
    for (const entry of entries) {
      this.#data.apply(entry);
      this.#feeds.passOn(entry);
    }
  }

  onFeedEnd(feed: Feed): void {
    feed.isOpen = false;
    if (this.#source !== feed) return;
    this.#source = null;
    this.link = 'connect';
  }

  #newData(): Dataset {
    return new Dataset(this.#world.keyCount, this.#newHistoryId());
  }

  #newHistoryId(): number {
    return this.#world.random.below(2 ** 30) + 1;
  }

  #cron(): void {
    const now = this.process.monotonicMs();
    this.process.after(CRON_MS, () => this.#cron());
    const { persistence } = this.#world;
    const isOld = this.#disk === null || now - this.#savedAt > SNAPSHOT_MS;
    if (persistence === 'aof' || (persistence === 'rdb' && isOld)) this.#save();
    if (this.master !== null) {
      if (this.#source !== null) this.#acknowledge(this.#source, now);
      else this.#connect();
      return;
    }
    this.#feeds.expire(REPL_TIMEOUT_MS);
    if (now - this.#lastPingAt < PING_MS || this.#feeds.open.length === 0) return;
    this.#lastPingAt = now;
    this.#data.apply(PING);
    this.#feeds.passOn(PING);
  }

  #save(): void {
    this.#disk = this.#data.snapshot();
    this.#savedAt = this.process.monotonicMs();
  }

  #acknowledge(feed: Feed, now: number): void {
    if (now - this.#lastInputAt > REPL_TIMEOUT_MS || !feed.isOpen) {
      this.onFeedEnd(feed);
      return;
    }
    const { master, offset } = this;
    if (master === null) return;
    this.#world.network.send(this.process.machine, master.process.machine, () =>
      master.#feeds.acknowledge(feed, offset),
    );
  }

  #connect(): void {
    const { master } = this;
    if (master === null || this.#isConnecting) return;
    const attempt = ++this.#attempt;
    this.#isConnecting = true;
    const { login, position } = this;
    const fail = (): void => {
      if (attempt === this.#attempt) this.#isConnecting = false;
    };
    this.#world.network.call<SyncReply | null>({
      from: this.process,
      to: master.process,
      timeoutMs: REPL_TIMEOUT_MS,
      handle: (respond) => respond(master.#serve(this, position, login)),
      onReply: (sync) => {
        if (attempt !== this.#attempt) {
          if (sync !== null) master.#feeds.end(sync.feed);
          return;
        }
        this.#isConnecting = false;
        if (sync !== null) this.#begin(master, sync);
      },
      onFailure: fail,
    });
  }

  /** PSYNC. Starts a partial resync if possible and a full one otherwise. Returns `null` if the request is rejected. */
  #serve(replica: RedisServer, from: ReplicationPosition, login: number | null): SyncReply | null {
    if (login !== null && login !== this.#password) return null;
    // A replica whose own link is down does not serve other replicas.
    if (this.master !== null && this.link !== 'connected') return null;
    const feed = this.#feeds.create(replica);
    const entries = this.#data.since(from);
    if (entries === null) return { kind: 'full', feed, snapshot: this.#data.snapshot() };
    feed.ackedOffset = from.offset;
    return { kind: 'partial', feed, historyId: this.#data.historyId, entries };
  }

  #begin(master: RedisServer, sync: SyncReply): void {
    const { feed } = sync;
    this.#source = feed;
    this.#lastInputAt = this.process.monotonicMs();
    if (sync.kind === 'partial') {
      this.#data.historyId = sync.historyId;
      this.link = 'connected';
      this.take(feed, sync.entries);
      master.#feeds.resume(feed);
      return;
    }
    this.link = 'sync';
    const { random, fullSyncMs, trace } = this.#world;
    // The old data is kept until the transfer completes.
    this.process.after(fullSyncMs * random.between(0.7, 1.3), () => {
      if (this.#source !== feed || !feed.isOpen) return;
      if (this.#world.network.isCut(master.process.machine, this.process.machine)) {
        this.onFeedEnd(feed);
        return;
      }
      trace(() => `${this.address} completed a full resync from ${master.address}`);
      this.#world.onReplace(this.values);
      this.#data.load(sync.snapshot);
      this.dataGeneration++;
      this.link = 'connected';
      this.#lastInputAt = this.process.monotonicMs();
      this.#feeds.endAll();
      master.#feeds.resume(feed);
    });
  }

  #leaveMaster(): void {
    this.#attempt++;
    this.#isConnecting = false;
    if (this.#source !== null) this.onFeedEnd(this.#source);
    this.link = 'connect';
  }
}

function toHistoryPosition({
  historyId,
  offset,
}: ReplicationPosition): Omit<ReplicationHistory, 'older'> {
  return { id: historyId.toString(16).padStart(40, '0'), offset };
}

/** A master's reply to PSYNC. */
type SyncReply =
  | {
      readonly kind: 'partial';
      readonly feed: Feed;
      readonly historyId: number;
      readonly entries: readonly number[];
    }
  | { readonly kind: 'full'; readonly feed: Feed; readonly snapshot: Snapshot };
