// The values of the Redis parameters that limit clients. Parsers accept what Redis does, and fail with its messages.
import { err, ok, parseSize, type Outcome } from '@undermoon/runtime';

/** The output buffer limit of one class of clients. A size of 0 means no limit. */
export interface OutputLimit {
  readonly hardBytes: number;
  readonly softBytes: number;
  /** How long a client may stay above `softBytes`. */
  readonly softMs: number;
}

/** The classes that a value of `client-output-buffer-limit` names. */
export type OutputLimits = Partial<Record<'normal' | 'replica' | 'pubsub', OutputLimit>>;

const CLASSES = new Map<string, keyof OutputLimits>([
  ['normal', 'normal'],
  ['replica', 'replica'],
  ['slave', 'replica'],
  ['pubsub', 'pubsub'],
]);
const REQUEST_LIMIT_MIN = 2 ** 20;

/** Parses a size that Redis itself accepts, such as `8mb`, into bytes, or returns `null`. */
export function parseMemorySize(text: string): number | null {
  return /^\d+(?:b|[kmg]b?)?$/i.test(text) ? parseSize(text) : null;
}

/** Parses `maxmemory-clients` into bytes. As in Redis, a percentage of `maxmemory` is a negative number. */
export function parseClientMemoryLimit(text: string): Outcome<number, 'INVALID_VALUE'> {
  if (/^\d+%$/.test(text)) {
    const percent = Number.parseInt(text, 10);
    if (percent <= 100) return ok(0 - percent);
    return err('INVALID_VALUE', 'percentage argument must be less or equal to 100');
  }
  const bytes = parseMemorySize(text);
  if (bytes !== null) return ok(bytes);
  return err('INVALID_VALUE', 'argument must be a memory or percent value');
}

/** Parses `client-query-buffer-limit` or `proto-max-bulk-len` into bytes, from 1 MiB to `bytesMax`. */
export function parseRequestLimit(
  text: string,
  bytesMax: number = Number.MAX_SAFE_INTEGER,
): Outcome<number, 'INVALID_VALUE'> {
  const bytes = parseMemorySize(text);
  if (bytes === null) return err('INVALID_VALUE', 'argument must be a memory value');
  if (bytes >= REQUEST_LIMIT_MIN && bytes <= bytesMax) return ok(bytes);
  const range = `${REQUEST_LIMIT_MIN} and ${bytesMax}`;
  return err('INVALID_VALUE', `argument must be between ${range} inclusive`);
}

/** Parses `client-output-buffer-limit`. If a class is named twice, its last limit applies. */
export function parseOutputLimits(text: string): Outcome<OutputLimits, 'INVALID_VALUE'> {
  const args = text.toLowerCase().split(' ');
  if (args.length % 4 !== 0) return rejectOutputLimits('Wrong number of arguments');
  const limits: OutputLimits = {};
  for (let i = 0; i < args.length; i += 4) {
    const [given = '', hard = '', soft = '', seconds = ''] = args.slice(i, i + 4);
    const name = CLASSES.get(given);
    if (name === undefined) return rejectOutputLimits('Invalid client class specified');
    const [hardBytes, softBytes] = [parseMemorySize(hard), parseMemorySize(soft)];
    if (hardBytes === null || softBytes === null || !/^\d{1,9}$/.test(seconds))
      return rejectOutputLimits('Error in hard, soft or soft_seconds setting');
    limits[name] = { hardBytes, softBytes, softMs: Number(seconds) * 1000 };
  }
  return ok(limits);
}

function rejectOutputLimits(reason: string): Outcome<never, 'INVALID_VALUE'> {
  return err('INVALID_VALUE', `${reason} in buffer limit configuration.`);
}

/** Splits a valid `client-output-buffer-limit` into its classes, as they are written. The last of each class counts. */
export function splitOutputLimits(text: string): ReadonlyMap<keyof OutputLimits, string> {
  const parts = new Map<keyof OutputLimits, string>();
  for (const [part, given = ''] of text.matchAll(/(\S+)(?: \S+){3}/g)) {
    const name = CLASSES.get(given.toLowerCase());
    if (name !== undefined) parts.set(name, part);
  }
  return parts;
}
