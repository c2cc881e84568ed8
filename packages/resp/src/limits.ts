import { invalidOption, rejectUnknownOptions } from './unknown-options.ts';

/** Limits on input from a peer. All are inclusive; input that exceeds one is rejected, never truncated. */
export interface RespLimits {
  /** Longest bulk string (also verbatim string, bulk error, simple line) in bytes. */
  readonly bulkBytesMax: number;
  /**
   * Maximum number of elements in one aggregate; a map entry counts as two. `ValueDecoder` applies it to the total
   * of all aggregates in a reply.
   */
  readonly arrayLengthMax: number;
  /** Maximum nesting depth of aggregates in a decoded value. */
  readonly nestingDepthMax: number;
  /** Longest inline command line, and longest header line of a request, in bytes. */
  readonly inlineBytesMax: number;
}

/**
 * Upper bound for all lengths. It keeps length parsing within 32-bit integers; otherwise one malicious header would
 * make V8 deoptimize the loop to floating point.
 */
export const LENGTH_CEILING = 2_147_483_639;

/** The defaults for requests and for decoded values. They are those of Redis, which since 7.0 allows longer arrays. */
export const DEFAULT_RESP_LIMITS: Readonly<RespLimits> = {
  bulkBytesMax: 512 * 1024 * 1024,
  arrayLengthMax: 1024 * 1024,
  nestingDepthMax: 128,
  inlineBytesMax: 64 * 1024,
};

/**
 * Defaults for replies that are forwarded without buffering. A server can reply with more than 1024 * 1024
 * elements, and since nothing is stored, only the arithmetic needs a bound.
 */
export const PASS_THROUGH_LIMITS: Readonly<RespLimits> = {
  ...DEFAULT_RESP_LIMITS,
  bulkBytesMax: LENGTH_CEILING,
  arrayLengthMax: LENGTH_CEILING,
};

/** Applies the defaults. Throws a RangeError that names the option if a limit is invalid. */
export function resolveLimits(
  limits: Partial<RespLimits> | undefined,
  defaults: Readonly<RespLimits>,
): RespLimits {
  const from = limits ?? defaults;
  if (from !== defaults && from !== PASS_THROUGH_LIMITS) rejectUnknownOptions(from, defaults);
  return {
    bulkBytesMax: validateLimit('bulkBytesMax', from.bulkBytesMax ?? defaults.bulkBytesMax),
    arrayLengthMax: validateLimit('arrayLengthMax', from.arrayLengthMax ?? defaults.arrayLengthMax),
    nestingDepthMax: validateLimit(
      'nestingDepthMax',
      from.nestingDepthMax ?? defaults.nestingDepthMax,
    ),
    inlineBytesMax: validateLimit('inlineBytesMax', from.inlineBytesMax ?? defaults.inlineBytesMax),
  };
}

export function validateLimit(field: string, value: number): number {
  if (Number.isInteger(value) && value >= 1 && value <= LENGTH_CEILING) return value;
  const given = typeof value === 'number' ? value : `a value of type ${typeof value}`;
  throw invalidOption(`${field} must be an integer from 1 to ${LENGTH_CEILING}, not ${given}`);
}
