// The messages of the commit protocol. Between proxies, a request is `UMCTL COMMIT number header body copies`, and its
// response an array of the same four. The header is JSON.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { TransactionInfo } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { getBulkPayload, splitElements } from '../../protocol/replies.ts';

export const EMPTY: Buffer = Buffer.alloc(0);

/**
 * How a key is lent: as a whole, or as an empty collection whose new elements go back with this command. A key that is
 * expected to be `absent` is lent as an empty string if it exists, on which a pop fails.
 */
export type LendMode = 'value' | 'absent' | 'LPUSH' | 'RPUSH' | 'SADD';

/** One shard's share of a transaction. */
export interface Part extends TransactionInfo {
  /** The number of commands in the request's body. */
  readonly count: number;
  readonly isRead: boolean;
  /** False if its commands need no MULTI around them, because each stands alone. */
  readonly isTransaction: boolean;
  /** True if a server at `maxmemory` must reject it. */
  readonly needsMemory: boolean;
  /** The keys that the home gets copies of, and the largest total size to send. */
  readonly lent: readonly (readonly [key: string, mode: LendMode])[];
  readonly lentBytesMax: number;
  /** For the home: the keys of the request's copies. */
  readonly borrowed: readonly (readonly [key: string, mode: LendMode, shard: number])[];
  /** For the home: the highest version of DUMP payloads that the other shards can restore. */
  readonly dumpVersionMax?: number | undefined;
  /** How long the shard leaves the transaction to its coordinator. */
  readonly patienceMs: number;
}

/** What a shard needs to run commands without a lock. Every read across shards sends this, so it is small. */
export type DirectPart = Pick<
  Part,
  | 'keys'
  | 'slots'
  | 'count'
  | 'isRead'
  | 'isTransaction'
  | 'database'
  | 'protocol'
  | 'hasScripts'
  | 'user'
>;

/**
 * | Verb    | The shard                                                                  | Success     |
 * | ------- | -------------------------------------------------------------------------- | ----------- |
 * | run     | Runs the commands without a lock                                           | `done`      |
 * | lock    | Locks the keys in memory, and waits for them if `mayWait` is set           | `done`      |
 * | read    | Locks the keys, runs the commands and returns the copies                   | `done`      |
 * | release | Ends a lock that was not prepared, and says whether it has lasted          | `done`      |
 * | prepare | Locks the keys, stores the commands and returns the copies. A home runs    | `prepared`  |
 * | commit  | Runs the prepared commands, and then those of the body                     | `committed` |
 * | abort   | Drops them, or refuses the transaction                                     | `aborted`   |
 * | ask     | Returns its state, and refuses an unknown transaction if `mayRefuse` is set |             |
 * | forget  | Deletes its record                                                         | `done`      |
 * | hello   | Shows that its proxy has the protocol                                      | `done`      |
 */
export const VERBS = [
  'run',
  'lock',
  'read',
  'release',
  'prepare',
  'commit',
  'abort',
  'ask',
  'forget',
  'hello',
] as const;

interface Payload {
  /** Commands or replies, back to back. */
  readonly body?: Buffer | undefined;
  /** A RESP array: the copies of lent keys, or from a home each shard and the commands that go back to it. */
  readonly copies?: Buffer | undefined;
}

export interface Request extends Payload {
  readonly verb: (typeof VERBS)[number];
  readonly id: string;
  /** Names the participant, which is the shard that has this slot. */
  readonly slot: number;
  readonly cluster: string | null;
  /** The epoch of the sender's routing table. */
  readonly epoch: number;
  readonly part?: Part;
  /** Takes the place of `part` for `run`. */
  readonly direct?: DirectPart;
  readonly mayWait?: boolean;
  /** Set if the request depends on an earlier `lock`. */
  readonly needsLock?: boolean;
  readonly mayRefuse?: boolean;
  /** The participant that asks, which gets a home's commands for it. */
  readonly asker?: number;
}

/**
 * Apart from the states, these say that the request has had no effect:
 *
 * - `busy`: `key` is locked.
 * - `later`: the shard cannot serve now. `error` is the reply if that lasts.
 * - `moved`: the proxy `address` has the slots. `spread`: no one server has them all.
 * - `large`: the lent keys have `size` bytes.
 * - `rejected`: the server has refused the commands with `error`.
 * - `unsupported`: the proxy or its server lacks the protocol.
 *
 * After `unknown`, the request may have had its effect.
 */
export type Status =
  | 'done'
  | 'prepared'
  | 'committed'
  | 'aborted'
  | 'refused'
  | 'busy'
  | 'later'
  | 'moved'
  | 'spread'
  | 'large'
  | 'rejected'
  | 'unsupported'
  | 'unknown';

export interface Response extends Payload {
  readonly status: Status;
  /** An error reply, as Latin-1. */
  readonly error?: string | undefined;
  /** With `done`, a key that had to be waited for. */
  readonly key?: string | undefined;
  readonly address?: NodeAddress;
  readonly size?: number;
  /** After `run`: for how long none of the keys had been written when the replies arrived. */
  readonly ageUs?: number;
  readonly dumpVersion?: number;
}

export const DONE: Response = { status: 'done' };
export const LATER: Response = { status: 'later' };

export function failWith(status: Status, error: Buffer): Response {
  return { status, error: error.toString('latin1') };
}

/** Encodes a message as an array, after the words in `head`. */
export function encodeMessage(head: readonly string[], message: Request | Response): Buffer {
  const { body = EMPTY, copies = EMPTY } = message;
  const header = JSON.stringify({ ...message, body: undefined, copies: undefined });
  return encodeCommand([...head, header, body, copies]);
}

interface Messages {
  readonly request: Request;
  readonly response: Response;
}

/** Decodes the last three elements of a message. Only proxies and administrators can send one. */
export function decodeMessage<Kind extends keyof Messages>(
  _kind: Kind,
  elements: readonly Buffer[],
): Messages[Kind] {
  const [header = EMPTY, body, copies] = elements.slice(-3);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the receiver checks the verb and the slots
  return Object.assign(JSON.parse(header.toString()) as Messages[Kind], { body, copies });
}

export function splitBulks(array: Buffer): Buffer[] {
  return splitElements(array).map(getBulkPayload);
}

/** Parses the arguments after `UMCTL COMMIT`. */
export function parseRequest(args: readonly Buffer[]): Request | null {
  try {
    const request = args.length === 4 ? decodeMessage('request', args) : null;
    return request !== null && VERBS.includes(request.verb) ? request : null;
  } catch {
    return null;
  }
}
