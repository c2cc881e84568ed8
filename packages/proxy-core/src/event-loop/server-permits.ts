import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';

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
  /**
   * The other servers of the shard, needed or not. They show whether a port alone identifies a replica. Default: none.
   */
  readonly peers?: readonly NodeAddress[];
  /**
   * The shard's version, for the commit marker: a key that dates a server's data (see `protocol/commit-marker.ts`).
   * Default: `null`, which means that none is written.
   */
  readonly markerVersion?: number | null;
}

/** A replica as its master lists it in ROLE, and whether it has acknowledged the offset in question. */
export interface ListedAck {
  readonly host: string;
  readonly port: number;
  readonly hasReached: boolean;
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
/**
 * The keys of the needed replicas (see `getReplicaKey`), with gaps. A key never moves, so a reader in another thread
 * sees at least the replicas that are needed both before and after a change. A key is negated if another server of the
 * shard has the same port.
 */
const NEEDED = 5;
const NEEDED_MAX = 8;
const RECORD_LENGTH = NEEDED + NEEDED_MAX;
const PORT_COUNT = 65_536;
/** A key that matches no replica in any reply to ROLE. */
const UNMATCHED = -1;
/** The offset of the record for all servers that have no permit of their own. */
const UNRESTRICTED = 1;
/** The key of an unused record, or of an unused entry in `NEEDED`. */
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

  constructor(memory: Float64Array = allocate(LOCAL_NODES_MAX)) {
    this.memory = memory;
  }

  /** @throws RangeError if more than `LOCAL_NODES_MAX` servers would have a permit. */
  set(
    node: NodeAddress,
    { until, neededReplicas, isReplica = false, peers = [], markerVersion }: ServerPermit,
  ): void {
    const { memory } = this;
    const known = this.#records.get(node);
    const record = known ?? findRecord(memory, FREE);
    if (record === UNRESTRICTED) throw new RangeError(`no room for the permit of ${node}`);
    const term = known === undefined ? 0 : (memory[record + TERM] ?? 0);
    // A reader between two writes must never see more rights than before or after.
    if (neededReplicas.length > 0) memory[record + NEEDED_COUNT] = neededReplicas.length;
    writeNeeded(memory.subarray(record + NEEDED, record + RECORD_LENGTH), neededReplicas, peers);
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

  /** Returns a live view of a server's permit. Reading it allocates nothing. */
  watch(node: NodeAddress): PermitView {
    return new PermitView(this.memory, hash(node));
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
  /** By index in `NEEDED`, the key of a replica that the master has listed under its address in the metadata. */
  readonly #listedKeys = new Float64Array(NEEDED_MAX);

  constructor(memory: Float64Array, key: number) {
    this.#memory = memory;
    this.#key = key;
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

  /**
   * Checks whether a write is replicated: every needed replica has it, and there is at least one. For a server
   * without a permit, any replica will do.
   */
  isReplicated(replicas: readonly ListedAck[]): boolean {
    let isReplicated = false;
    for (let index = 0; index < NEEDED_MAX; index++) {
      const key = this.#read(NEEDED + index);
      if (key === FREE) continue;
      if (!this.#hasReached(index, key, replicas)) return false;
      isReplicated = true;
    }
    if (this.#record !== UNRESTRICTED) return isReplicated;
    return replicas.some(({ hasReached }) => hasReached);
  }

  /**
   * Checks whether one needed replica has acknowledged the offset. If its proxy could not set `replica-announce-ip`, it
   * may be listed under another host than in the metadata. It is then matched by its port, unless that is ambiguous or
   * it was listed correctly before, and every replica with that port must have the offset.
   */
  #hasReached(index: number, signedKey: number, replicas: readonly ListedAck[]): boolean {
    const key = Math.abs(signedKey);
    let [candidates, reached] = [0, 0];
    for (const { host, port, hasReached } of replicas) {
      if (port !== key % PORT_COUNT) continue;
      if (getReplicaKey(host, port) === key) {
        this.#listedKeys[index] = key;
        return hasReached;
      }
      candidates++;
      if (hasReached) reached++;
    }
    // A negative key means that another server of the shard has the same port.
    const isPortEnough = signedKey > 0 && this.#listedKeys[index] !== key;
    return isPortEnough && candidates > 0 && reached === candidates;
  }

  #read(field: number): number {
    const memory = this.#memory;
    const version = memory[VERSION] ?? 0;
    if (version !== this.#version) {
      this.#version = version;
      this.#record = findRecord(memory, this.#key);
    }
    return memory[this.#record + field] ?? 0;
  }
}

function allocate(serversMax: number): Float64Array {
  const length = UNRESTRICTED + (1 + serversMax) * RECORD_LENGTH;
  const memory = new Float64Array(new SharedArrayBuffer(length * Float64Array.BYTES_PER_ELEMENT));
  memory[UNRESTRICTED + UNTIL] = Infinity;
  memory[UNRESTRICTED + MARKER_VERSION] = -1;
  return memory;
}

/** Updates the `NEEDED` entries of a record in place. Replicas that stay needed keep their position. */
function writeNeeded(
  stored: Float64Array,
  needed: readonly NodeAddress[],
  peers: readonly NodeAddress[],
): void {
  const signedKeys = needed.map((replica) => {
    const port = getAddressPort(replica);
    const key = getReplicaKey(getAddressHost(replica), port);
    const isPortShared = peers.some((peer) => peer !== replica && getAddressPort(peer) === port);
    // A removed replica may stay connected for a while, so a port that was shared remains ambiguous.
    return isPortShared || stored.includes(-key) ? -key : key;
  });
  // If the replicas do not fit, fail safe: no write counts as replicated.
  const keys = signedKeys.length > NEEDED_MAX ? [UNMATCHED] : signedKeys;
  for (const [index, before] of stored.entries())
    stored[index] = keys.find((key) => Math.abs(key) === Math.abs(before)) ?? FREE;
  for (const key of keys) if (!stored.includes(key)) stored[stored.indexOf(FREE)] = key;
}

/**
 * Packs 36 bits of the host's hash and the port into one number, so that both are written at once. Adding 1 keeps it
 * apart from `FREE` and `UNMATCHED`.
 */
function getReplicaKey(host: string, port: number): number {
  return ((hash(host) % 2 ** 36) + 1) * PORT_COUNT + port;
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
