import type { ErrorClass } from '@undermoon/cluster-meta';
import { UNAVAILABLE_ERROR } from '../protocol/failure-replies.ts';
import { ERROR_MARKER } from '../protocol/resp-bytes.ts';

/**
 * The error codes that statistics tell apart, separated by spaces. The list is fixed, because a script can return any
 * error.
 */
export const TYPES_BY_CLASS: Readonly<Record<ErrorClass, string>> = {
  redirect: 'MOVED ASK',
  unavailable:
    'CLUSTERDOWN TRYAGAIN LOADING MASTERDOWN BUSY NOREPLICAS READONLY MISCONF UNAVAILABLE',
  oom: 'OOM',
  denied: 'NOAUTH WRONGPASS NOPERM',
  noscript: 'NOSCRIPT',
  command: 'ERR WRONGTYPE CROSSSLOT EXECABORT NOGROUP BUSYGROUP BUSYKEY NOPROTO OTHER',
};

export const ERROR_TYPES: readonly string[] = Object.values(TYPES_BY_CLASS).join(' ').split(' ');

/**
 * Returns one of `ERROR_TYPES` for the start of an error reply. `UNAVAILABLE` is an `ERR` about a backend connection.
 */
export function classifyError(prefix: string): string {
  const code = /^-(\w+)/.exec(prefix)?.[1] ?? '';
  if (code === 'ERR' && UNAVAILABLE_ERROR.test(prefix)) return 'UNAVAILABLE';
  return ERROR_TYPES.includes(code) ? code : 'OTHER';
}

/** Checks whether a reply says that its command or transaction has failed, or may have, because of an outage. */
export function isOutageError(bytes: Buffer, start: number, end: number): boolean {
  if (bytes[start] !== ERROR_MARKER) return false;
  const prefix = bytes.toString('latin1', start, Math.min(end, start + 192));
  const cause = prefix.replace(/^-EXECABORT Transaction discarded because of: /, '-');
  return TYPES_BY_CLASS.unavailable.split(' ').includes(classifyError(cause));
}

const EXECUTION_ERROR =
  /^(?:WRONGPASS|NOSCRIPT|WRONGTYPE|EXECABORT|NOGROUP|BUSY.+|NOPROTO|UNAVAILABLE|OTHER)$/;

/** Checks whether an error of this type means that the command was not run, as in `rejected_calls` of Redis. */
export function isRejection(type: string, prefix: string): boolean {
  return type === 'ERR' ? prefix.startsWith('-ERR wrong number of') : !EXECUTION_ERROR.test(type);
}
