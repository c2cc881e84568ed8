import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';

/** What the data path may do with a local server. */
export interface ServerPermit {
  /**
   * Clients may use the server as a master until this wall-clock time in milliseconds; `Infinity` for no limit. The
   * wall clock is the same in every thread and keeps running while the machine is suspended.
   */
  readonly until: number;
  /** True if `replicated` writes are acknowledged without the replica. */
  readonly isSolo: boolean;
  /** True if the server's role is replica. It can then be read without a permit, and held replies fail at once. */
  readonly isReplica?: boolean;
  /** The other server of the shard. If omitted, any replica can acknowledge writes. */
  readonly peer?: NodeAddress;
  /** The version to put in commit markers. Default: `null`, which means that none are written. */
  readonly markerVersion?: number | null;
}

/** The default limit of local servers, `localNodesMax`. */
export const LOCAL_NODES_MAX = 64;

// The memory is an array of Float64: the layout version, then one record per server.
const VERSION = 0;
const KEY = 0;
const UNTIL = 1;
const SOLO = 2;
/** Incremented when the server becomes a replica and when it stops being one, so it is odd for a replica. */
const TERM = 3;
const PEER_HOST = 4;
/** 0 if the peer is unknown. */
const PEER_PORT = 5;
/** -1 if no commit markers are written. */
const MARKER_VERSION = 6;
const RECORD_LENGTH = 7;
/** The record of all servers that have no permit of their own. */
const UNRESTRICTED = 1;
const FREE = 0;

/**
 * The permits of the local servers, in memory that all threads share. The control plane writes them, and each event
 * loop reads them before it sends a command to a master or delivers its reply. No message is involved, so a change
 * is visible as soon as `set` returns, and a process that was suspended notices at once that its lease has expired.
 */
export class ServerPermits {
  /** Pass this to the constructor in another thread. Only one thread may write. */
  readonly memory: Float64Array;
  readonly #fence = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  readonly #records = new Map<NodeAddress, number>();

  constructor(memory: Float64Array = allocate(LOCAL_NODES_MAX)) {
    this.memory = memory;
  }

  /** @throws RangeError if more than `LOCAL_NODES_MAX` servers would have a permit. */
  set(
    node: NodeAddress,
    { until, isSolo, isReplica = false, peer, markerVersion }: ServerPermit,
  ): void {
    const { memory } = this;
    const known = this.#records.get(node);
    const record = known ?? findRecord(memory, FREE);
    if (record === UNRESTRICTED) throw new RangeError(`no room for the permit of ${node}`);
    const term = known === undefined ? 0 : (memory[record + TERM] ?? 0);
    // A reader between two writes must never see more rights than before or after.
    if (!isSolo) memory[record + SOLO] = 0;
    memory[record + PEER_HOST] = peer === undefined ? 0 : hash(getAddressHost(peer));
    memory[record + PEER_PORT] = peer === undefined ? 0 : getAddressPort(peer);
    memory[record + MARKER_VERSION] = markerVersion ?? -1;
    memory[record + TERM] = term % 2 === Number(isReplica) ? term : term + 1;
    memory[record + UNTIL] = until;
    memory[record + SOLO] = Number(isSolo);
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
  #version = -1;
  #record = UNRESTRICTED;
  /** The host hash of a peer that the master has listed under its address in the metadata. */
  #listedPeerHost = 0;

  constructor(memory: Float64Array, key: number) {
    this.#memory = memory;
    this.#key = key;
  }

  get until(): number {
    return this.#read(UNTIL);
  }

  get isSolo(): boolean {
    return this.#read(SOLO) === 1;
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
   * Compares a replica that the master lists with the server's peer.
   * @returns `port` if only the port is equal and the peer has never been listed under its own host, and `any` if
   * the peer is unknown.
   */
  matchReplica(host: string, port: number): 'exact' | 'port' | 'any' | 'other' {
    const peerPort = this.#read(PEER_PORT);
    if (peerPort !== port) return peerPort === 0 ? 'any' : 'other';
    const peerHost = this.#read(PEER_HOST);
    if (peerHost !== hash(host)) return peerHost === this.#listedPeerHost ? 'other' : 'port';
    this.#listedPeerHost = peerHost;
    return 'exact';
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
  memory[UNRESTRICTED + SOLO] = 1;
  memory[UNRESTRICTED + MARKER_VERSION] = -1;
  return memory;
}

function findRecord(memory: Float64Array, key: number): number {
  for (let at = UNRESTRICTED + RECORD_LENGTH; at < memory.length; at += RECORD_LENGTH) {
    if (memory[at + KEY] === key) return at;
  }
  return UNRESTRICTED;
}

/** Returns a positive 52-bit hash (two variants of FNV-1a), which stands for a string in shared memory. */
function hash(text: string): number {
  let high = 0x81_1c_9d_c5;
  let low = high;
  for (let i = 0; i < text.length; i++) {
    high = Math.imul(high ^ text.charCodeAt(i), 0x01_00_01_93);
    low = Math.imul(low ^ text.charCodeAt(i), 0x5b_d1_e9_95);
  }
  return (high >>> 0) * 2 ** 20 + (low >>> 12) + 1;
}
