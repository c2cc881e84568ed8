// Validates what plugins return, and encodes it.
import type { Buffer } from 'node:buffer';
import { encodeCommand, encodeReply, type Reply } from '@undermoon/resp';
import { isInstance } from '@undermoon/runtime';
import { isRedacted } from './command.ts';

/** A plugin broke its contract. The message contains no data of the plugin, so clients may see it. */
export class InvalidResult extends TypeError {}

/** The error reply to `call` or `next`. If the plugin does not catch it, it becomes the command's reply. */
export class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/** Keeps a promise that nothing awaits from ending the process when it rejects. */
export function markHandled<Value>(promise: Promise<Value>): Promise<Value> {
  promise.catch(() => undefined);
  return promise;
}

/** A hook's decision. `bytes` is an encoded reply, or for 'rewrite' an encoded command. */
export interface Decision {
  readonly kind: 'error' | 'reply' | 'rewrite';
  readonly bytes: Buffer;
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return isRecord(value) && typeof value['then'] === 'function';
}

/**
 * Returns `null` if the hook made no decision.
 * @throws InvalidResult
 */
export function parseDecision(result: unknown, protocol: 2 | 3): Decision | null {
  if (result === undefined || result === null) return null;
  if (isRecord(result)) {
    const { error, reply, rewrite } = result;
    if ([error, reply, rewrite].filter((value) => value !== undefined).length === 1) {
      if (rewrite !== undefined) return { kind: 'rewrite', bytes: encodeArguments(rewrite) };
      if (reply !== undefined) return { kind: 'reply', bytes: encodeValue(reply, protocol) };
      if (typeof error !== 'string') throw new InvalidResult('"error" must be a string');
      return { kind: 'error', bytes: encodeReply(new Error(error)) };
    }
  }
  throw new InvalidResult('return nothing, or exactly one of { error }, { reply } and { rewrite }');
}

/** @throws InvalidResult */
export function encodeValue(value: unknown, protocol: 2 | 3): Buffer {
  try {
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- `encodeReply` validates the value.
    return encodeReply(value as Reply, protocol);
  } catch (error) {
    throw isInstance(error, TypeError) ? new InvalidResult(error.message) : error;
  }
}

/** @throws InvalidResult */
export function encodeArguments(args: unknown): Buffer {
  if (!Array.isArray(args) || args.length === 0) {
    throw new InvalidResult('a command must be an array that starts with its name');
  }
  return encodeCommand(Array.from(args, parseArgument));
}

function parseArgument(arg: unknown): string | Uint8Array {
  if (typeof arg === 'string' || typeof arg === 'number') return String(arg);
  if (!isInstance(arg, Uint8Array)) {
    throw new InvalidResult('the arguments of a command must be strings, numbers or Buffers');
  }
  if (isRedacted(arg)) throw new InvalidResult('a redacted argument cannot be sent');
  return arg;
}

export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}
