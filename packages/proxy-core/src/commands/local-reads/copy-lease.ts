// What a replica's proxy knows about whether its copy is current, for as long as one connection to the replica lasts.
import type { Buffer } from 'node:buffer';
import { KeyMarks } from '../../event-loop/key-marks.ts';
import type { PermitView } from '../../event-loop/server-permits.ts';
import { findInfoField } from '../../protocol/info-field.ts';
import { ALL_KEYS, type ReadGrant } from '../../protocol/notice.ts';
import { CopyMarks } from './copy-marks.ts';

/** A key that expires within this time, plus what the master's clock may be ahead, is read there. */
const EXPIRY_MARGIN_MS = 100;
const NO_COUNTERS = new Int32Array(0);

/** A time on both clocks. The monotonic one stops while the machine is suspended, and the other can be set back. */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export interface LeaseRequest {
  readonly sentAt: Instant;
  readonly epoch: number;
  readonly hashes: readonly number[];
}

export class CopyLease {
  readonly marks: CopyMarks = new CopyMarks();
  /** The epoch of the routing table that it is for (name-the-epoch). */
  epoch = -1;
  marginMs = 0;
  /** True if fields of hashes have TTLs, which a replica applies by its own clock. */
  hasFieldTtls = true;
  readonly #permit: PermitView;
  #hasher = new KeyMarks(NO_COUNTERS, '');
  #term = -1;
  #monotonicUntil = -Infinity;
  #wallUntil = -Infinity;

  constructor(permit: PermitView) {
    this.#permit = permit;
  }

  hash(bytes: Buffer, start: number, end: number): number {
    return this.#hasher.hash(bytes, start, end);
  }

  /** The term changes before this proxy lets a new master serve (end-with-term). */
  isValid(monotonicMs: number, wallMs: number): boolean {
    if (monotonicMs >= this.#monotonicUntil || wallMs >= this.#wallUntil) return false;
    return this.#permit.isReplica && this.#permit.shardTerm === this.#term;
  }

  begin(sentAt: Instant, epoch: number): LeaseRequest {
    // The master sends no notices between two leases.
    if (!this.isValid(sentAt.monotonicMs, sentAt.wallMs)) this.marks.add(ALL_KEYS);
    return { sentAt, epoch, hashes: this.marks.ask() };
  }

  /**
   * Applies a grant between two replies of the replica, so that it does not vouch for reads that have run before.
   * @param info The replica's reply to INFO, from after the grant.
   * @returns `false` if the replica must not be read.
   */
  apply(
    { sentAt, epoch, hashes }: LeaseRequest,
    grant: ReadGrant & { readonly marked: readonly number[] },
    info: string,
    now: Instant,
  ): boolean {
    // A sync that has failed leaves it empty.
    if (findInfoField(info, 'master_link_status') !== 'up') return false;
    const isContinued = this.isValid(now.monotonicMs, now.wallMs) && grant.term === this.#term;
    this.marks.clear(isContinued || hashes.includes(ALL_KEYS) ? grant.marked : [ALL_KEYS]);
    if (grant.master !== this.#hasher.server)
      this.#hasher = new KeyMarks(NO_COUNTERS, grant.master);
    this.epoch = epoch;
    this.marginMs = EXPIRY_MARGIN_MS + Math.max(0, grant.wallMs - sentAt.wallMs);
    this.hasFieldTtls = /(?:subexpiry|keys_with_volatile_items)=[1-9]/.test(info);
    this.#term = grant.term;
    // count-from-request
    this.#monotonicUntil = sentAt.monotonicMs + grant.leaseMs;
    this.#wallUntil = sentAt.wallMs + grant.leaseMs;
    return true;
  }
}
