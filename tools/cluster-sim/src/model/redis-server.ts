// A Redis server as far as replication goes: partial and full copies, links that break, what is on its disk, and what it does
// when it starts again.

import { hostOf, portOf, type NodeAddress, type ReplicationHistory } from '@undermoon/cluster-meta';
import { Process, type Machine, type Network, type SeededRandom } from '../engine/index.ts';
import { Dataset, PING, type Place, type Snapshot } from './dataset.ts';
import { ReplicaFeeds, type Feed, type Replica } from './replica-feeds.ts';

/** What outlives a process. With `none` nothing does, with `rdb` what the latest snapshot had, with `aof` all. */
export type Persistence = 'none' | 'rdb' | 'aof';

/** The link of a replica to its master, as ROLE names it. */
export type LinkState = 'connect' | 'sync' | 'connected';

/** What the servers share. */
export interface RedisWorld {
  readonly network: Network;
  readonly random: SeededRandom;
  readonly serverAt: (address: NodeAddress) => RedisServer | undefined;
  readonly keyCount: number;
  readonly persistence: Persistence;
  /** How long a full copy takes. */
  readonly copyMs: number;
  readonly tell: (text: () => string) => void;
  /** A full copy is about to take the place of what a server has. */
  readonly onReplace: (values: readonly number[]) => void;
}

const CRON_MS = 1000;
const PING_MS = 10_000;
const REPL_TIMEOUT_MS = 60_000;
const SNAPSHOT_MS = 60_000;

/** One server. The process that it runs in is its own. */
export class RedisServer implements Replica {
  readonly address: NodeAddress;
  readonly host: string;
  readonly port: number;
  readonly process: Process;
  master: RedisServer | null = null;
  link: LinkState = 'connect';
  /** Rises whenever its data became other data: started, copied, promoted. */
  dataLife = 0;
  startedAt = 0;
  /** The user for replication, as the process remembers it: whether there is one, and its password. */
  mark: 'on' | 'off' | null = null;
  #password: number | null = null;
  /** What this server logs in to its master with; null: as anybody. */
  login: number | null = null;
  readonly #world: RedisWorld;
  #data: Dataset;
  readonly #feeds: ReplicaFeeds;
  /** The feed that this replica hangs on. */
  #source: Feed | null = null;
  #attempt = 0;
  #isConnecting = false;
  #lastInputAt = 0;
  #lastPingAt = 0;
  #disk: Snapshot | null = null;
  #savedAt = 0;

  constructor(address: NodeAddress, machine: Machine, world: RedisWorld) {
    this.address = address;
    this.host = hostOf(address);
    this.port = portOf(address);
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

  get position(): Place {
    const { historyId, offset } = this.#data;
    return { historyId, offset };
  }

  /** As INFO replication has it. */
  get history(): ReplicationHistory {
    const { older } = this.#data;
    return { ...placeOf(this.position), older: older === null ? null : placeOf(older) };
  }

  get isPersistent(): boolean {
    return this.#world.persistence === 'aof';
  }

  get keyCount(): number {
    return this.values.filter((value) => value > 0).length;
  }

  /** The password for its replica; null: none is needed now, since that is here. */
  get password(): number | null {
    return this.#password;
  }

  get isMaster(): boolean {
    return this.master === null;
  }

  /** What its replicas have acknowledged. */
  get replicas(): readonly Feed[] {
    return this.#feeds.open;
  }

  /** The highest value of a key that is here now, or would be if the server were started again. */
  valueLeft(key: number): number {
    if (this.process.isRunning) return this.values[key] ?? 0;
    return this.#disk?.values[key] ?? 0;
  }

  start(): void {
    if (!this.process.start()) return;
    this.#data = this.#newData();
    if (this.#disk !== null) this.#data.load(this.#disk);
    // A snapshot names its history, so that copies need not begin anew; a log does not.
    if (this.#world.persistence === 'aof') this.#data.offset = 0;
    this.#data.branch(this.#newHistoryId());
    this.#feeds.forgetAll();
    this.#source = null;
    this.master = null;
    this.dataLife++;
    this.mark = null;
    this.#password = null;
    this.login = null;
    this.startedAt = this.process.machine.queue.now;
    this.#isConnecting = false;
    this.#lastPingAt = this.process.monotonicMs();
    this.process.after(this.#world.random.between(0, CRON_MS), () => this.#cron());
  }

  /** The process ends without warning. Its partners are told if the machine still runs. */
  kill(): void {
    if (!this.process.isRunning) return;
    const { isUp } = this.process.machine;
    // What was written last is in the memory of the system, and lost with that only.
    if (this.#world.persistence === 'aof' && isUp) this.#save();
    this.process.kill();
    if (!isUp) return;
    this.#feeds.endAll();
    if (this.#source !== null) this.#source.isOpen = false;
  }

  /** What was stored is gone. */
  loseDisk(): void {
    this.#disk = null;
  }

  /** Takes a write of a client. Only a master does. */
  write(key: number, value: number): void {
    this.#feeds.passOn(this.#data.write(key, value));
  }

  /** Gives the user for replication a password while the replica is away, and takes it again. */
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
    this.dataLife++;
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
    this.#world.network.call<Copy | null>({
      from: this.process,
      to: master.process,
      timeoutMs: REPL_TIMEOUT_MS,
      handle: (answer) => answer(master.#serve(this, position, login)),
      onAnswer: (copy) => {
        if (attempt !== this.#attempt) {
          if (copy !== null) master.#feeds.end(copy.feed);
          return;
        }
        this.#isConnecting = false;
        if (copy !== null) this.#begin(master, copy);
      },
      onFailure: fail,
    });
  }

  /** PSYNC: goes on where the replica is, if that is a part of this history, or else begins anew. Null: refused. */
  #serve(replica: RedisServer, from: Place, login: number | null): Copy | null {
    if (login !== null && login !== this.#password) return null;
    // A replica whose own link is down does not pass on what it has.
    if (this.master !== null && this.link !== 'connected') return null;
    const feed = this.#feeds.create(replica);
    const entries = this.#data.since(from);
    if (entries === null) return { kind: 'all', feed, snapshot: this.#data.snapshot() };
    feed.ackedOffset = from.offset;
    return { kind: 'rest', feed, historyId: this.#data.historyId, entries };
  }

  #begin(master: RedisServer, copy: Copy): void {
    const { feed } = copy;
    this.#source = feed;
    this.#lastInputAt = this.process.monotonicMs();
    if (copy.kind === 'rest') {
      this.#data.historyId = copy.historyId;
      this.link = 'connected';
      this.take(feed, copy.entries);
      master.#feeds.resume(feed);
      return;
    }
    this.link = 'sync';
    const { random, copyMs, tell } = this.#world;
    // The old data is kept until the new has arrived.
    this.process.after(copyMs * random.between(0.7, 1.3), () => {
      if (this.#source !== feed || !feed.isOpen) return;
      if (this.#world.network.isCut(master.process.machine, this.process.machine)) {
        this.onFeedEnd(feed);
        return;
      }
      tell(() => `${this.address} has a full copy of ${master.address}`);
      this.#world.onReplace(this.values);
      this.#data.load(copy.snapshot);
      this.dataLife++;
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

function placeOf({ historyId, offset }: Place): Omit<ReplicationHistory, 'older'> {
  return { id: historyId.toString(16).padStart(40, '0'), offset };
}

/** What a master gives to a replica that connects. */
type Copy =
  | {
      readonly kind: 'rest';
      readonly feed: Feed;
      readonly historyId: number;
      readonly entries: readonly number[];
    }
  | { readonly kind: 'all'; readonly feed: Feed; readonly snapshot: Snapshot };
