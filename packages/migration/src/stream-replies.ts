import type { Buffer } from 'node:buffer';
import type { Replies } from './whole-replies.ts';

/** What XINFO says of a stream, a group or a consumer. Of the first entry only its id is kept. Null and other lists are ''. */
export type Facts = ReadonlyMap<string, string>;

export interface Entry {
  readonly id: bigint;
  /** How many names and values there are, and these as they are written in a command. */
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

/** The id of an entry as one number, so that ids can be compared. */
export function parseEntryId(text: string): bigint {
  const [, ms = '0', sequence = '0'] = /^\D*(\d+)(?:-\+?(\d+))?/.exec(text) ?? [];
  return (BigInt(ms) << 64n) + BigInt(sequence);
}

export function entryIdText(id: bigint): string {
  return `${id >> 64n}-${BigInt.asUintN(64, id)}`;
}

export function readFacts(reply: Replies): Facts {
  const facts = new Map<string, string>();
  for (let left = reply.header(); left > 0; left -= 2) {
    const name = reply.text();
    if (!reply.isList) facts.set(name, reply.text());
    else if (name === 'first-entry') facts.set(name, entryIdText(readEntry(reply).id));
    else {
      facts.set(name, '');
      reply.skip();
    }
  }
  return facts;
}

export function nameIn(facts: Facts): string {
  return facts.get('name') ?? '';
}

export function readList<Item>(reply: Replies, read: (reply: Replies) => Item): Item[] {
  return Array.from({ length: reply.header() }, () => read(reply));
}

/** Reads a list of a consumer group's consumers or pending entries. A group that was destroyed has none. */
export function readGroupList<Item>(reply: Replies, read: (reply: Replies) => Item): Item[] {
  return reply.skipError(/^NOGROUP\b/) ? [] : readList(reply, read);
}

export function readEntry(reply: Replies): Entry {
  reply.header();
  const id = parseEntryId(reply.text());
  const count = reply.header();
  return { id, count, fields: reply.raw(count) };
}

/** Reads the replies to TIME and XPENDING, which only tells how long ago an entry was delivered. */
export function readPending(reply: Replies, group: string): Pending[] {
  const now = reply.timeMs();
  return readGroupList(reply, () => {
    reply.header();
    const id = parseEntryId(reply.text());
    const consumer = reply.text();
    return { id, group, consumer, deliveredAt: now - reply.integer(), deliveries: reply.text() };
  });
}
