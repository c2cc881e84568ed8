// One read at a local replica: the commands that it takes, and whether their replies prove it current.
//
// A replica hides a key at its deadline, although a renewal may be on its way, and its clock may differ from the master's.
// So PTTL follows the read, and MEMORY USAGE, which tells a hidden key from an absent one, may precede it.
import { Buffer } from 'node:buffer';
import { toResp2 } from '../../protocol/to-resp2.ts';
import { PTTL, readTtlMs } from '../../protocol/ttl-probe.ts';
import type { Block } from '../../protocol/block-pool.ts';
import { sendToSlotOwner } from '../../peers/followed-command.ts';
import { translateError } from '../../forwarding/escaped-errors.ts';
import type { Binding } from '../../protocol/binding.ts';
import type { ReservedReply } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import {
  LOCAL_READS,
  LOCAL_READS_EXPIRING,
  LOCAL_READS_MARKED,
  LOCAL_READS_UNAVAILABLE,
} from '../../stats/loop-counters.ts';
import { failClient } from '../../request/fail-client.ts';
import { exchange } from '../atomic/exchange.ts';
import type { CopyLease } from './copy-lease.ts';

const MINUS = 0x2d;
const NULL_MARKER = 0x5f;
const MEMORY_USAGE = Buffer.from('*3\r\n$6\r\nMEMORY\r\n$5\r\nUSAGE\r\n');
/** What the probes add to a read, without its key. */
const PROBE_BYTES = PTTL.length + MEMORY_USAGE.length;
const NO_TTL = -1;
const MISSING = -2;

export class LocalRead {
  readonly client: Client;
  readonly binding: Binding;
  /** True once the replica has reported its key as missing. */
  isMiss = false;
  readonly #command: Block;
  /** The key with its RESP framing, and the key itself, as offsets in `#command.bytes`. */
  readonly #frameStart: number;
  readonly #keyStart: number;
  readonly #keyEnd: number;
  readonly #readsFields: boolean;
  readonly #slot: number;
  readonly #reserved: ReservedReply;
  /** The number of replies that are due. */
  #dueCount = 0;
  #isAbsent = false;
  /** `null` until it has arrived, and after an error. */
  #reply: Block | null = null;

  /** The other offsets count from the command's start. */
  constructor(
    client: Client,
    command: Block,
    slot: number,
    frameStart: number,
    keyStart: number,
    keyEnd: number,
    readsFields: boolean,
  ) {
    this.client = client;
    this.binding = client.session.binding;
    this.#command = command;
    this.#slot = slot;
    this.#frameStart = command.start + frameStart;
    this.#keyStart = command.start + keyStart;
    this.#keyEnd = command.start + keyEnd;
    this.#readsFields = readsFields;
    this.#reserved = client.reserveReply();
    client.session.localReads.pendingCount++;
  }

  /** An upper bound on what `encode` appends. */
  get size(): number {
    return 3 * (this.#command.end - this.#command.start) + PROBE_BYTES;
  }

  encode(out: Block, probesMisses: boolean): void {
    const { bytes, start, end } = this.#command;
    this.#dueCount = probesMisses ? 3 : 2;
    if (probesMisses) this.#appendProbe(out, MEMORY_USAGE);
    out.append(bytes, start, end);
    this.#appendProbe(out, PTTL);
  }

  #appendProbe(out: Block, head: Buffer): void {
    out.append(head, 0, head.length);
    out.append(this.#command.bytes, this.#frameStart, this.#keyEnd + 2);
  }

  /** Takes a reply. Returns `true` for the last one, which is then for `finish`. */
  isLast(bytes: Buffer, start: number, end: number): boolean {
    const dueCount = --this.#dueCount;
    if (dueCount === 2) this.#isAbsent = bytes[start] === NULL_MARKER;
    else if (dueCount === 1 && bytes[start] !== MINUS) {
      const { context, session } = this.client;
      const { blocks } = context.loop.arena;
      this.#reply =
        session.protocol === 3
          ? blocks.copy(bytes, start, end)
          : toResp2(bytes, start, end, blocks);
    }
    return dueCount === 0;
  }

  /**
   * Delivers the reply if it is provably current (check-at-reply), and otherwise repeats the read.
   * @param lease `null` unless it is valid.
   * @returns The counter of the outcome.
   */
  finish(lease: CopyLease | null, bytes: Buffer, start: number): number {
    const { context, session } = this.client;
    const ttlMs = readTtlMs(bytes, start);
    const reply = this.#reply;
    this.isMiss = ttlMs === MISSING;
    const outcome =
      lease === null || reply === null ? LOCAL_READS_UNAVAILABLE : this.#judge(lease, ttlMs);
    if (outcome !== LOCAL_READS || reply === null) this.repeat(outcome);
    else {
      context.counters[LOCAL_READS]!++;
      context.loop.arena.blocks.release(this.#command);
      session.localReads.onAnswered();
      this.#reserved.fill(reply);
    }
    return outcome;
  }

  #judge(lease: CopyLease, ttlMs: number): number {
    if (lease.marks.has(lease.hash(this.#command.bytes, this.#keyStart, this.#keyEnd)))
      return LOCAL_READS_MARKED;
    const isLasting = ttlMs === NO_TTL || ttlMs > lease.marginMs;
    if (!this.#isAbsent && (!isLasting || (this.#readsFields && lease.hasFieldTtls)))
      return LOCAL_READS_EXPIRING;
    // An earlier read of its client may yet see a newer value.
    return this.client.session.localReads.repeats === null ? LOCAL_READS : LOCAL_READS_UNAVAILABLE;
  }

  // Cold path: only for a read that is not provably current.
  /** Sends it to the master. */
  repeat(counter: number): void {
    const { client } = this;
    const { loop, counters } = client.context;
    const { bytes, start, end } = this.#command;
    const command = Buffer.from(bytes.subarray(start, end));
    const state = client.session.localReads;
    loop.arena.blocks.release(this.#command);
    if (this.#reply !== null) loop.arena.blocks.release(this.#reply);
    if (client.isClosed) return;
    counters[counter]!++;
    state.onRepeated(loop.runningMs);
    client.holdInput();
    state.repeats = this.#askMaster(command, state.repeats).catch((error: unknown) => {
      failClient(client, error);
      return true;
    });
  }

  // Cold path: only for `repeat`.
  /** The repeated reads share a connection. Once one is turned away, the rest follow it one at a time. */
  async #askMaster(command: Buffer, earlier: Promise<boolean> | null): Promise<boolean> {
    const { client, binding } = this;
    const { context, session } = client;
    const group = context.groups[context.slots[this.#slot] ?? -1];
    const connection = group?.isProxy ? client.getBackendIn(group, this.#slot, binding) : null;
    const [wasDiverted, replies] = await Promise.all([
      earlier,
      connection && exchange(context, connection, [command]),
    ]);
    const [first] = Array.isArray(replies) ? replies : [];
    const isDiverted = wasDiverted === true || first === undefined || first[0] === MINUS;
    const reply = isDiverted ? await follow(client, binding, command) : first;
    session.localReads.pendingCount--;
    this.#reserved.fill(reply);
    return isDiverted;
  }
}

// Cold path: only for `repeat`.
function follow(client: Client, binding: Binding, command: Buffer): Promise<Buffer> {
  return new Promise((resolve) =>
    sendToSlotOwner(client, binding, command, (reply, isFromPeer, isAbandoned) =>
      resolve(isAbandoned === true ? reply : translateError(client, reply, isFromPeer)),
    ),
  );
}
