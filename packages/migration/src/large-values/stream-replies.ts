import type { Buffer } from 'node:buffer';
import type { ReplyReader } from '../protocol/reply-reader.ts';

/**
 * The XINFO fields of a stream, group or consumer. `first-entry` is reduced to its ID; nulls and other arrays
 * become ''.
 */
export type InfoFields = ReadonlyMap<string, string>;

export interface Entry {
  readonly id: bigint;
  /** Number of field names and values in `fields`, which holds them RESP-encoded. */
  readonly count: number;
  readonly fields: Buffer;
}

export interface Pending {
  readonly id: bigint;
  readonly group: string;
  readonly consumer: string;
  readonly deliveredAt: number;
  readonly deliveries: string;
}

/** Parses an entry ID into a single comparable number. */
export function parseEntryId(text: string): bigint {
  const [, ms = '0', sequence = '0'] = /^\D*(\d+)(?:-\+?(\d+))?/.exec(text) ?? [];
  return (BigInt(ms) << 64n) + BigInt(sequence);
}

export function formatEntryId(id: bigint): string {
  return `${id >> 64n}-${BigInt.asUintN(64, id)}`;
}

export function readInfoFields(reply: ReplyReader): InfoFields {
  const fields = new Map<string, string>();
  for (let left = reply.header(); left > 0; left -= 2) {
    const name = reply.text();
    if (!reply.isArray) fields.set(name, reply.text());
    else if (name === 'first-entry') fields.set(name, formatEntryId(readEntry(reply).id));
    else {
      fields.set(name, '');
      reply.skip();
    }
  }
  return fields;
}

export function getName(fields: InfoFields): string {
  return fields.get('name') ?? '';
}

export function readList<Item>(reply: ReplyReader, read: (reply: ReplyReader) => Item): Item[] {
  return Array.from({ length: reply.header() }, () => read(reply));
}

/** Reads a list of a consumer group's consumers or pending entries. A group that was destroyed has none. */
export function readGroupList<Item>(
  reply: ReplyReader,
  read: (reply: ReplyReader) => Item,
): Item[] {
  return reply.skipError(/^NOGROUP\b/) ? [] : readList(reply, read);
}

export function readEntry(reply: ReplyReader): Entry {
  reply.header();
  const id = parseEntryId(reply.text());
  const count = reply.header();
  return { id, count, fields: reply.raw(count) };
}

/** Reads the replies to TIME and XPENDING, and converts idle times into delivery timestamps. */
export function readPending(reply: ReplyReader, group: string): Pending[] {
  const now = reply.timeMs();
  return readGroupList(reply, () => {
    reply.header();
    const id = parseEntryId(reply.text());
    const consumer = reply.text();
    return { id, group, consumer, deliveredAt: now - reply.integer(), deliveries: reply.text() };
  });
}
