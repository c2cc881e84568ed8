import type { NodeAddress } from '@undermoon/cluster-meta';

/** What the data path may do with a local server. */
export interface ServerPermit {
  /**
   * Clients may use the server as a master until this wall-clock time in milliseconds; `Infinity` for no limit. The
   * wall clock is the same in every thread and keeps running while the machine is suspended.
   */
  readonly until: number;
  /**
   * The replicas that must all have a write before a replicated mode acknowledges it. With none, the master is solo:
   * `replicated` acknowledges at once, and `replicated_strict` not at all.
   */
  readonly neededReplicas: readonly NodeAddress[];
  /**
   * True if the server's role is replica. It can then be read regardless of `until`, and replies that were held back
   * while it was a master fail at once.
   */
  readonly isReplica?: boolean;
  /** True if every read must wait for the replicas, because an expired key could return. Default: `false`. */
  readonly confirmsReads?: boolean;
  /** True while a read lease is out, so that writes need notices. Default: `false`. */
  readonly hasReaders?: boolean;
  /** The term of the server's shard. Default: -1. */
  readonly shardTerm?: number;
  /** What the leases have shown about the shard's replicas, needed or not. Default: nothing. */
  readonly progress?: ReadonlyMap<NodeAddress, LeasedProgress>;
  /**
   * The shard's version, for the commit marker: a key that dates a server's data (see `protocol/commit-marker.ts`).
   * Default: `null`, which means that none is written.
   */
  readonly markerVersion?: number | null;
}

export interface LeasedProgress {
  /** See `NeededReplica`. */
  readonly runId: string | null;
  /** The replica has all that the master had executed before this `readUptimeMs`. */
  readonly reachedAtMs: number;
}

export interface NeededReplica {
  readonly address: NodeAddress;
  /** The process that its proxy has reported. While it is `null`, no receipt counts. */
  readonly runId: string | null;
}

/** Returns a monotonic time that all threads share. */
export function readUptimeMs(): number {
  return process.uptime() * 1000;
}

/** The default limit of local servers, `localNodesMax`. */
export const LOCAL_NODES_MAX = 64;

// The memory is an array of Float64: a version, then one record per server. The version changes whenever a record is
// added or removed, which makes readers search for theirs again.
const VERSION = 0;
/**
 * The first field of a record: the hash of the server's address, or `FREE`. The next constants are the other offsets.
 */
const KEY = 0;
const UNTIL = 1;
const NEEDED_COUNT = 2;
/** Incremented when the server becomes a replica and when it stops being one, so it is odd for a replica. */
const TERM = 3;
/** The version to put in commit markers, or -1 if none are written. */
const MARKER_VERSION = 4;
/** The earliest `reachedAtMs` of the needed replicas. */
const REPLICATED_AT = 5;
/** Event loops write only this field and `REFUSES_READERS_UNTIL`. See `PermitView.hurryUntil`. */
const HURRY_UNTIL = 6;
const PROMOTION_COUNT = 7;
const CONFIRMS_READS = 8;
const HAS_READERS = 9;
const SHARD_TERM = 10;
const REFUSES_READERS_UNTIL = 11;
/**
 * Two Int32: the version of the list of needed replicas, and its size in bytes. The version is a sequence lock, so it
 * is odd while the list is being written.
 */
const LIST_HEADER = 12;
/** That list, as JSON. */
const LIST = 13;
const LIST_BYTES_MAX = 2048;
const RECORD_LENGTH = LIST + LIST_BYTES_MAX / Float64Array.BYTES_PER_ELEMENT;
/** The offset of the record for all servers that have no permit of their own. */
const UNRESTRICTED = 1;
/** The key of an unused record. */
const FREE = 0;

/**
 * The permits of the local servers, in memory that all threads share. The control plane writes them, and each event
 * loop reads them before it sends a command to a master or delivers its reply. No message is involved, so a change
 * is visible as soon as `set` returns, and a process that was suspended notices at once that its lease has expired.
 */
export class ServerPermits {
  /** Pass this to the constructor in another thread. Only one thread may write. */
  readonly memory: Float64Array;
  /** Only the target of the atomic operation in `#flush`. Its value is never read. */
  readonly #fence = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  /** The offset of each server's record. Only the writing thread has entries. */
  readonly #records = new Map<NodeAddress, number>();
  /** The list in each record, by its offset. */
  readonly #lists = new Map<number, string>();

  constructor(memory: Float64Array = allocate(LOCAL_NODES_MAX)) {
    this.memory = memory;
  }

  /** @throws RangeError if more than `LOCAL_NODES_MAX` servers would have a permit. */
  set(
    node: NodeAddress,
    {
      until,
      neededReplicas,
      isReplica = false,
      progress,
      confirmsReads,
      hasReaders,
      shardTerm = -1,
      markerVersion,
    }: ServerPermit,
  ): void {
    const { memory } = this;
    const known = this.#records.get(node);
    const record = known ?? findRecord(memory, FREE);
    if (record === UNRESTRICTED) throw new RangeError(`no room for the permit of ${node}`);
    const term = known === undefined ? 0 : (memory[record + TERM] ?? 0);
    // A reader between two writes must never see more rights than before or after.
    if (neededReplicas.length > 0) memory[record + NEEDED_COUNT] = neededReplicas.length;
    const needed = neededReplicas.map((address) => ({
      address,
      runId: progress?.get(address)?.runId ?? null,
    }));
    this.#writeList(record, JSON.stringify(needed));
    const reached = neededReplicas.map((each) => progress?.get(each)?.reachedAtMs ?? -Infinity);
    memory[record + REPLICATED_AT] = reached.length === 0 ? -Infinity : Math.min(...reached);
    memory[record + CONFIRMS_READS] = Number(confirmsReads === true);
    memory[record + HAS_READERS] = Number(hasReaders === true);
    memory[record + SHARD_TERM] = shardTerm;
    memory[record + MARKER_VERSION] = markerVersion ?? -1;
    memory[record + TERM] = term % 2 === Number(isReplica) ? term : term + 1;
    memory[record + UNTIL] = until;
    memory[record + NEEDED_COUNT] = neededReplicas.length;
    if (known === undefined) {
      this.#records.set(node, record);
      this.#setKey(record, hash(node));
    }
    this.#flush();
  }

  /** Makes the server unrestricted and solo, like every server that is in no shard. */
  delete(node: NodeAddress): void {
    const record = this.#records.get(node);
    if (record === undefined) return;
    this.#records.delete(node);
    this.#setKey(record, FREE);
    this.#flush();
  }

  /** Must be called before a server is promoted. Unlike the term, this counts a role that was changed behind the proxy. */
  countPromotion(node: NodeAddress): void {
    const record = this.#records.get(node);
    if (record === undefined) return;
    this.memory[record + PROMOTION_COUNT] = (this.memory[record + PROMOTION_COUNT] ?? 0) + 1;
    this.#flush();
  }

  /** Checks whether an event loop has asked for a server's leases to be renewed more often. */
  isHurried(node: NodeAddress): boolean {
    const record = this.#records.get(node);
    return record !== undefined && readUptimeMs() < (this.memory[record + HURRY_UNTIL] ?? 0);
  }

  /** Checks whether an event loop has asked that a master grant no read leases. */
  refusesReaders(node: NodeAddress): boolean {
    const record = this.#records.get(node);
    return (
      record !== undefined && readUptimeMs() < (this.memory[record + REFUSES_READERS_UNTIL] ?? 0)
    );
  }

  /** Returns a live view of a server's permit. Reading it allocates nothing. */
  watch(node: NodeAddress): PermitView {
    return new PermitView(this.memory, hash(node));
  }

  #writeList(record: number, list: string): void {
    if (list === this.#lists.get(record)) return;
    this.#lists.set(record, list);
    const { header, bytes } = viewList(this.memory, record);
    Atomics.add(header, 0, 1);
    // If the replicas do not fit, fail safe: no receipt counts.
    header[1] = Buffer.byteLength(list) > LIST_BYTES_MAX ? 0 : bytes.write(list);
    Atomics.add(header, 0, 1);
  }

  /** Publishes or frees a record. Readers see its fields before its key, and its key before the new version. */
  #setKey(record: number, key: number): void {
    this.#flush();
    this.memory[record + KEY] = key;
    this.#flush();
    this.memory[VERSION] = (this.memory[VERSION] ?? 0) + 1;
  }

  /** A memory barrier: earlier writes become visible to other threads before later ones. */
  #flush(): void {
    Atomics.add(this.#fence, 0, 1);
  }
}

/** The current permit of one server. */
export class PermitView {
  readonly #memory: Float64Array;
  readonly #key: number;
  /** The version of the memory at which `#record` was found, or -1 before the first read. */
  #version = -1;
  /** The offset of the server's record, or `UNRESTRICTED` if it has none. */
  #record = UNRESTRICTED;
  /** The list of needed replicas in that record, and the version at which `#needed` was read from it, or -1. */
  #list: ListView;
  #listVersion = -1;
  #needed: readonly NeededReplica[] = [];

  constructor(memory: Float64Array, key: number) {
    this.#memory = memory;
    this.#key = key;
    this.#list = viewList(memory, UNRESTRICTED);
  }

  get until(): number {
    return this.#read(UNTIL);
  }

  /** The number of needed replicas, which is 0 for a solo master. */
  get neededCount(): number {
    return this.#read(NEEDED_COUNT);
  }

  get isReplica(): boolean {
    return this.term % 2 === 1;
  }

  /** The version to put in commit markers, or -1 if none are written. */
  get markerVersion(): number {
    return this.#read(MARKER_VERSION);
  }

  /** Incremented whenever the role changes. */
  get term(): number {
    return this.#read(TERM);
  }

  get confirmsReads(): boolean {
    return this.#read(CONFIRMS_READS) === 1;
  }

  get hasReaders(): boolean {
    return this.#read(HAS_READERS) === 1;
  }

  get shardTerm(): number {
    return this.#read(SHARD_TERM);
  }

  /** Changes before the server is promoted. */
  get promotionCount(): number {
    return this.#read(PROMOTION_COUNT);
  }

  /** The needed replicas. It is the same array for as long as they stay the same. */
  get needed(): readonly NeededReplica[] {
    this.#findRecord();
    const { header, bytes } = this.#list;
    for (let version = Atomics.load(header, 0); version !== this.#listVersion;) {
      const text = bytes.toString('utf8', 0, header[1]);
      const before = version;
      version = Atomics.add(header, 0, 0);
      if (version !== before || version % 2 !== 0) continue;
      this.#listVersion = version;
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only `ServerPermits` writes the list
      this.#needed = text === '' ? [] : (JSON.parse(text) as NeededReplica[]);
    }
    return this.#needed;
  }

  /** The leases have shown that the needed replicas have all that the master had executed before this `readUptimeMs`. */
  get replicatedAtMs(): number {
    return this.#read(REPLICATED_AT);
  }

  /** Asks the control plane to advance `replicatedAtMs` more often, until this `readUptimeMs`. */
  hurryUntil(uptimeMs: number): void {
    this.#memory[this.#findRecord() + HURRY_UNTIL] = uptimeMs;
  }

  /** Asks the control plane to grant no read lease until this `readUptimeMs`. */
  refuseReadersUntil(uptimeMs: number): void {
    this.#memory[this.#findRecord() + REFUSES_READERS_UNTIL] = uptimeMs;
  }

  #read(field: number): number {
    return this.#memory[this.#findRecord() + field] ?? 0;
  }

  #findRecord(): number {
    const version = this.#memory[VERSION] ?? 0;
    if (version !== this.#version) {
      this.#version = version;
      this.#record = findRecord(this.#memory, this.#key);
      this.#list = viewList(this.#memory, this.#record);
      this.#listVersion = -1;
    }
    return this.#record;
  }
}

interface ListView {
  readonly header: Int32Array;
  readonly bytes: Buffer;
}

function viewList({ buffer, BYTES_PER_ELEMENT: size }: Float64Array, record: number): ListView {
  return {
    header: new Int32Array(buffer, (record + LIST_HEADER) * size, 2),
    bytes: Buffer.from(buffer, (record + LIST) * size, LIST_BYTES_MAX),
  };
}

function allocate(serversMax: number): Float64Array {
  const length = UNRESTRICTED + (1 + serversMax) * RECORD_LENGTH;
  const memory = new Float64Array(new SharedArrayBuffer(length * Float64Array.BYTES_PER_ELEMENT));
  memory[UNRESTRICTED + UNTIL] = Infinity;
  memory[UNRESTRICTED + MARKER_VERSION] = -1;
  memory[UNRESTRICTED + REPLICATED_AT] = -Infinity;
  return memory;
}

/** Returns the offset of the first record with this key, or `UNRESTRICTED` if there is none. */
function findRecord(memory: Float64Array, key: number): number {
  for (let at = UNRESTRICTED + RECORD_LENGTH; at < memory.length; at += RECORD_LENGTH) {
    if (memory[at + KEY] === key) return at;
  }
  return UNRESTRICTED;
}

/** Returns a positive 52-bit hash (two variants of FNV-1a), which stands for a string in shared memory. */
export function hash(text: string): number {
  let high = 0x81_1c_9d_c5;
  let low = high;
  for (let i = 0; i < text.length; i++) {
    high = Math.imul(high ^ text.charCodeAt(i), 0x01_00_01_93);
    low = Math.imul(low ^ text.charCodeAt(i), 0x5b_d1_e9_95);
  }
  return (high >>> 0) * 2 ** 20 + (low >>> 12) + 1;
}
