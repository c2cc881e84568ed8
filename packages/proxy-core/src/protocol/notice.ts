// The wire formats of local reads: notices, and the request for a read lease with its grant. Keys are named by their
// hashes in the master's `KeyMarks`, so a change of that hash function needs a new channel and a new subcommand.
import { Buffer } from 'node:buffer';
import { RESERVED_CHANNEL_PREFIX } from './reserved-names.ts';

export const NOTICE_CHANNEL: string = `${RESERVED_CHANNEL_PREFIX}notices`;
/** Takes the place of a hash, and stands for all keys. */
export const ALL_KEYS = -1;
export const HASH_BYTES = 4;

export interface ReadGrant {
  readonly leaseMs: number;
  /** The shard's term. */
  readonly term: number;
  /** The Unix time in milliseconds on the master's host. */
  readonly wallMs: number;
  readonly master: string;
}

export function encodeHashes(hashes: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(HASH_BYTES * hashes.length);
  for (let i = 0; i < hashes.length; i++) bytes.writeInt32LE(hashes[i] ?? ALL_KEYS, HASH_BYTES * i);
  return bytes;
}

export function decodeHashes(bytes: Buffer): number[] {
  const length = Math.floor(bytes.length / HASH_BYTES);
  return Array.from({ length }, (_, i) => bytes.readInt32LE(HASH_BYTES * i));
}

/** Returns the text of a simple string. The master's event loop appends the marked keys with `addMarked`. */
export function formatGrant({ leaseMs, term, wallMs, master }: ReadGrant): string {
  return `${leaseMs} ${term} ${wallMs} ${master}`;
}

export function addMarked(grant: string, hashes: readonly number[]): string {
  return `${grant} ${encodeHashes(hashes).toString('base64')}`;
}

/** Parses a reply without its CRLF. Returns `null` if it is no grant. */
export function parseGrant(reply: string): (ReadGrant & { readonly marked: number[] }) | null {
  const [, leaseMs, term, wallMs, master, marked = ''] =
    /^\+(\d+) (\d+) (\d+) (\S+)(?: (\S*))?$/.exec(reply) ?? [];
  if (master === undefined) return null;
  return {
    leaseMs: Number(leaseMs),
    term: Number(term),
    wallMs: Number(wallMs),
    master,
    marked: decodeHashes(Buffer.from(marked, 'base64')),
  };
}
