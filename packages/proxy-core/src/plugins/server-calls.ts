// Implements `call`, with which a plugin sends commands of its own, and encodes what the plugin returns.
import type { Buffer } from 'node:buffer';
import { decodeReply, type Reply } from '@undermoon/resp';
import { isInstance } from '@undermoon/runtime';
import type { Session } from '../session/session.ts';
import type { Call } from './api/plugin.ts';
import { encodeArguments, encodeValue, isRecord, markHandled, ReplyError } from './hook-result.ts';
import { restoreTypes } from './reply-types.ts';
import { BULK_MARKER } from '../protocol/resp-bytes.ts';

/**
 * The state of a client that a plugin's commands inherit. `principal` is its user and rights, `lane` selects its shared
 * backend connection, `listener` is its port, and `writes` has the slots that it has written to, for WAIT.
 */
export type Caller = Pick<Session, 'principal' | 'database' | 'protocol' | 'lane'> &
  Partial<Pick<Session, 'listener' | 'writes'>>;

/** Limits the calls in flight on one thread. Backpressure does not limit those that a plugin does not await. */
export const PENDING_CALLS_MAX = 65_536;

/** Sends an encoded command, and resolves with its encoded reply. */
export type SendRequest = (request: Buffer) => Promise<Buffer>;

/** The bytes behind decoded replies for each RESP version, so that a cached reply keeps its types too. */
const ORIGINALS = { 2: new WeakMap<object, Buffer>(), 3: new WeakMap<object, Buffer>() };

/** Converts between the values of one run of a plugin's function and the bytes of the servers. */
export class ServerCalls {
  readonly call: Call;
  readonly #protocol: 2 | 3;
  /** The latest decoded reply and its bytes. It covers numbers and nulls, which cannot be keys of `ORIGINALS`. */
  #last: { readonly value: Reply; readonly bytes: Buffer } | undefined;

  constructor(protocol: 2 | 3, send: SendRequest) {
    this.#protocol = protocol;
    const call = async (args: unknown): Promise<Reply> =>
      this.decode(await send(encodeArguments(args)));
    this.call = (...args) => markHandled(call(args));
  }

  /**
   * Decodes a reply, and retains `bytes`.
   * @throws ReplyError for an error reply.
   */
  decode(bytes: Buffer): Reply {
    const decoded = decodeReply(bytes);
    const value = isInstance(decoded, Error) ? new ReplyError(decoded.message) : decoded;
    if (isRecord(value) && bytes[0] !== BULK_MARKER) ORIGINALS[this.#protocol].set(value, bytes);
    this.#last = { value, bytes };
    if (isInstance(value, Error)) throw value;
    return value;
  }

  /**
   * Encodes the plugin's result.
   * @param replaced The reply that it replaces.
   * @throws InvalidResult
   */
  encode(value: unknown, replaced?: Buffer): Buffer {
    // A value lacks some RESP types, such as double versus integer. Take them from the reply that it most likely came
    // from.
    const own = isRecord(value) ? ORIGINALS[this.#protocol].get(value) : undefined;
    const last = this.#last?.value === value ? this.#last?.bytes : undefined;
    return restoreTypes(
      encodeValue(value, this.#protocol),
      own ?? replaced ?? last,
      this.#protocol,
    );
  }
}
