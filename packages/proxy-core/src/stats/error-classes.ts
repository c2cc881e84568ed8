import type { ErrorClass } from '@undermoon/cluster-meta';

const PATTERNS: readonly (readonly [ErrorClass, RegExp])[] = [
  ['redirect', /^-(?:MOVED|ASK) /],
  [
    'unavailable',
    /^-(?:CLUSTERDOWN|TRYAGAIN|LOADING|MASTERDOWN|BUSY|NOREPLICAS|READONLY|MISCONF|ERR connection to|ERR no reply from|ERR max number of dedicated|ERR maxclients) /,
  ],
  ['oom', /^-OOM /],
  ['denied', /^-(?:NOAUTH|WRONGPASS|NOPERM) /],
  ['noscript', /^-NOSCRIPT /],
  ['command', /^/],
];

const PREFIX_BYTES = 32;

export const ERROR_CLASSES: readonly ErrorClass[] = PATTERNS.map(([name]) => name);

/** Classifies the error reply that starts at `bytes[start]`. Returns an index into `ERROR_CLASSES`. */
export function classifyError(bytes: Buffer, start: number, end: number): number {
  const prefix = bytes.toString('latin1', start, Math.min(end, start + PREFIX_BYTES));
  return PATTERNS.findIndex(([, pattern]) => pattern.test(prefix));
}
