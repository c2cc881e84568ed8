import type { ErrorClass } from '@undermoon/cluster-meta';
import { ERROR_PREFIX_BYTES, UNAVAILABLE_ERROR } from '../protocol/failure-replies.ts';

const PATTERNS: readonly (readonly [ErrorClass, RegExp])[] = [
  ['redirect', /^-(?:MOVED|ASK) /],
  ['unavailable', UNAVAILABLE_ERROR],
  ['oom', /^-OOM /],
  ['denied', /^-(?:NOAUTH|WRONGPASS|NOPERM) /],
  ['noscript', /^-NOSCRIPT /],
  ['command', /^/],
];

export const ERROR_CLASSES: readonly ErrorClass[] = PATTERNS.map(([name]) => name);

/** Classifies the error reply that starts at `bytes[start]`. Returns an index into `ERROR_CLASSES`. */
export function classifyError(bytes: Buffer, start: number, end: number): number {
  const prefix = bytes.toString('latin1', start, Math.min(end, start + ERROR_PREFIX_BYTES));
  return PATTERNS.findIndex(([, pattern]) => pattern.test(prefix));
}
