// What lets a shard repeat the parts that a power loss has cut from the end of its AOF.
//
// A server with an AOF numbers its prepares, and stores the count with each. Every shard that writes keeps the other
// shards' parts and their numbers in its own record, until all disks have them (see `retention.ts`). A master that has
// restarted from its disk collects the parts with a higher number than its count, and runs them in that order before it
// serves (see `repair.ts`).
//
// A stamp is `lineage:number`. The lineage is random, and the same on a master and its replicas.
import type { TransactionInfo } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { EMPTY, type Part, splitBulks, splitReplies } from './messages.ts';

/** One shard's part, as another shard stores it. */
export interface Redo {
  readonly stamp: string;
  readonly slot: number;
  readonly body: Buffer;
  /** The commands that come back from the home, or for the home the copies. */
  readonly input: Buffer;
  /** For the home: what it needs besides the transaction's info. */
  readonly home: Pick<Part, 'count' | 'borrowed'> | null;
}

/** A `Redo`, with what the record that has it says about the transaction. */
export interface RedoEntry extends Redo {
  readonly info: TransactionInfo;
  readonly atMs: number;
}

export function encodeRedo({ stamp, slot, body, input, home }: Redo): Buffer {
  return encodeCommand([stamp, slot, body, input, home === null ? '' : JSON.stringify(home)]);
}

/** Decodes entries of `encodeRedo` that lie back to back. */
export function decodeRedo(bytes: Buffer): Redo[] {
  return splitReplies(bytes).map((entry) => {
    const [stamp, slot, body = EMPTY, input = EMPTY, home = EMPTY] = splitBulks(entry);
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only proxies can write a record
    const fields = home.length === 0 ? null : (JSON.parse(String(home)) as Redo['home']);
    return { stamp: String(stamp), slot: Number(slot), body, input, home: fields };
  });
}

export function parseStamp(stamp: string): { lineage: string; count: number } {
  const [lineage = '', count] = stamp.split(':');
  return { lineage, count: Number(count) };
}

/** Encodes the response to `redo`. */
export function encodeListedEntries(entries: readonly RedoEntry[]): Buffer {
  return Buffer.concat(
    entries.map((entry) =>
      encodeCommand([JSON.stringify(entry.info), entry.atMs, encodeRedo(entry)]),
    ),
  );
}

export function decodeListedEntries(bytes: Buffer): RedoEntry[] {
  return splitReplies(bytes).flatMap((entry) => {
    const [json, atMs, redo = EMPTY] = splitBulks(entry);
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only proxies can send this
    const info = JSON.parse(String(json)) as TransactionInfo;
    return decodeRedo(redo).map((each) => ({ ...each, info, atMs: Number(atMs) }));
  });
}
