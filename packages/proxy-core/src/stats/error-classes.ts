import type { ErrorClass } from '@undermoon/cluster-meta';
import { UNAVAILABLE_ERROR } from '../protocol/failure-replies.ts';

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

/** Checks whether an error reply says that the command has failed, or may have, because of an outage. */
export function isOutageError(prefix: string): boolean {
  return TYPES_BY_CLASS.unavailable.split(' ').includes(classifyError(prefix));
}

const EXECUTION_ERROR =
  /^(?:WRONGPASS|NOSCRIPT|WRONGTYPE|EXECABORT|NOGROUP|BUSY.+|NOPROTO|UNAVAILABLE|OTHER)$/;

/** Checks whether an error of this type means that the command was not run, as in `rejected_calls` of Redis. */
export function isRejection(type: string, prefix: string): boolean {
  return type === 'ERR' ? prefix.startsWith('-ERR wrong number of') : !EXECUTION_ERROR.test(type);
}
