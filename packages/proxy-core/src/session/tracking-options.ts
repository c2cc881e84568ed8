// Parses and validates the options of CLIENT TRACKING (client-side caching), and encodes them for the servers.

import { Buffer } from 'node:buffer';
import { parseRedisInteger } from '@undermoon/commands';
import { ok, type Outcome, err } from '@undermoon/runtime';

export interface TrackingOptions {
  /** BCAST: the client gets invalidations for every key that matches a prefix, even if it has not read the key. */
  readonly isBroadcast: boolean;
  /**
   * OPTIN tracks only keys read after CLIENT CACHING YES. OPTOUT tracks all keys except those read after CLIENT
   * CACHING NO.
   */
  readonly isOptIn: boolean;
  readonly isOptOut: boolean;
  /** NOLOOP: the client gets no invalidations for its own writes. */
  readonly isNoLoop: boolean;
  /** The id of the client that receives the invalidations, or 0 if they are not redirected. */
  readonly redirect: number;
  /** Latin1 strings in byte order. Never empty if `isBroadcast` is set. */
  readonly prefixes: readonly string[];
}

export interface TrackingRequest {
  /**
   * The client id of the first REDIRECT option, or `null` if there is none. It must be checked for existence even
   * if another argument is invalid.
   */
  readonly redirect: number | null;
  /** The new options, or `null` for OFF. An error message is a latin1 string that includes the error code. */
  readonly outcome: Outcome<TrackingOptions | null, 'REFUSED'>;
}

const DEFAULT_OPTIONS: TrackingOptions = {
  isBroadcast: false,
  isOptIn: false,
  isOptOut: false,
  isNoLoop: false,
  redirect: 0,
  prefixes: [],
};
const SYNTAX = 'ERR syntax error';
/** Limits the prefixes of one client, because the check for overlaps takes quadratic time. */
export const PREFIXES_MAX = 1024;
const OTHER_MODE =
  'before disabling tracking for this client, and then re-enabling it with a different mode.';

/**
 * Parses CLIENT TRACKING ON|OFF and its options. Errors and their precedence match Redis.
 * @param args The arguments after TRACKING.
 * @param current The current options, or `null` if tracking is off.
 */
export function parseTracking(
  args: readonly Buffer[],
  current: TrackingOptions | null,
): TrackingRequest {
  const [mode = Buffer.alloc(0), ...options] = args;
  let parsed = DEFAULT_OPTIONS;
  let redirect: number | null = null;
  for (let i = 0; i < options.length; i++) {
    const option = decodeLatin1(options[i]).toLowerCase();
    const value = options[i + 1];
    const flag = FLAGS.get(option);
    if (flag !== undefined) parsed = { ...parsed, [flag]: true };
    else if (option === 'redirect' && value !== undefined) {
      if (parsed.redirect !== 0) {
        return reject(redirect, 'ERR A client can only redirect to a single other client');
      }
      const id = parseRedisInteger(value);
      if (Number.isNaN(id)) {
        return reject(redirect, 'ERR value is not an integer or out of range');
      }
      redirect ??= id;
      parsed = { ...parsed, redirect: id };
      i++;
    } else if (option === 'prefix' && value !== undefined) {
      if (parsed.prefixes.length + (current?.prefixes.length ?? 0) >= PREFIXES_MAX) {
        return reject(redirect, `ERR a client can track at most ${PREFIXES_MAX} prefixes`);
      }
      parsed = { ...parsed, prefixes: [...parsed.prefixes, decodeLatin1(value)] };
      i++;
    } else return reject(redirect, SYNTAX);
  }
  const name = decodeLatin1(mode).toLowerCase();
  if (name === 'off') return { redirect, outcome: ok(null) };
  if (name !== 'on') return reject(redirect, SYNTAX);
  const reason = validateOptions(parsed, current);
  if (reason !== '') return reject(redirect, reason);
  return { redirect, outcome: ok(mergeOptions(parsed, current)) };
}

/** Validates CLIENT CACHING YES|NO. Returns the error message with its code, or '' if the command is valid. */
export function validateCaching(current: TrackingOptions | null, mode: string): string {
  if (current === null) {
    return 'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled';
  }
  switch (mode.toLowerCase()) {
    case 'yes':
      return current.isOptIn
        ? ''
        : 'ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.';
    case 'no':
      return current.isOptOut
        ? ''
        : 'ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.';
    default:
      return SYNTAX;
  }
}

/**
 * Builds the commands that apply these options to a backend connection.
 * @param redirect The server-side id of the client that receives the invalidations, or 0 for none.
 * @param current The prefixes that the connection already tracks.
 */
export function buildTrackingCommands(
  options: TrackingOptions,
  redirect: number,
  current: readonly string[],
): readonly Buffer[][] {
  const added = options.prefixes.filter((prefix) => !current.includes(prefix));
  const named = added.filter((prefix) => prefix !== '');
  // Redis registers the empty prefix only if no PREFIX is given, and rejects further prefixes after that.
  // So a command without PREFIX comes last. It is also sent if no prefix is new, to apply the other options.
  const isBare = named.length === 0 || named.length < added.length;
  const groups = [...(named.length > 0 ? [named] : []), ...(isBare ? [[]] : [])];
  return groups.map((prefixes) => buildTrackingCommand(options, redirect, prefixes));
}

function buildTrackingCommand(
  options: TrackingOptions,
  redirect: number,
  prefixes: readonly string[],
): Buffer[] {
  const args = ['CLIENT', 'TRACKING', 'ON'];
  if (redirect !== 0) args.push('REDIRECT', String(redirect));
  if (options.isBroadcast) args.push('BCAST');
  if (options.isOptIn) args.push('OPTIN');
  if (options.isOptOut) args.push('OPTOUT');
  if (options.isNoLoop) args.push('NOLOOP');
  return [
    ...args.map((arg) => Buffer.from(arg)),
    ...prefixes.flatMap((prefix) => [Buffer.from('PREFIX'), Buffer.from(prefix, 'latin1')]),
  ];
}

type Flag = 'isBroadcast' | 'isOptIn' | 'isOptOut' | 'isNoLoop';

const FLAGS: ReadonlyMap<string, Flag> = new Map<string, Flag>([
  ['bcast', 'isBroadcast'],
  ['optin', 'isOptIn'],
  ['optout', 'isOptOut'],
  ['noloop', 'isNoLoop'],
]);

function reject(redirect: number | null, text: string): TrackingRequest {
  return { redirect, outcome: err('REFUSED', text) };
}

function decodeLatin1(bytes: Buffer | undefined): string {
  return bytes === undefined ? '' : bytes.toString('latin1');
}

/** Returns Redis' error for options that conflict with each other or with the current ones, or '' if there is none. */
function validateOptions(parsed: TrackingOptions, current: TrackingOptions | null): string {
  const { isBroadcast, isOptIn, isOptOut, prefixes } = parsed;
  if (!isBroadcast && prefixes.length > 0) {
    return 'ERR PREFIX option requires BCAST mode to be enabled';
  }
  if (current !== null && current.isBroadcast !== isBroadcast) {
    return `ERR You can't switch BCAST mode on/off ${OTHER_MODE}`;
  }
  if (isBroadcast && (isOptIn || isOptOut)) {
    return 'ERR OPTIN and OPTOUT are not compatible with BCAST';
  }
  if (isOptIn && isOptOut) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if (current !== null && ((isOptIn && current.isOptOut) || (isOptOut && current.isOptIn))) {
    return `ERR You can't switch OPTIN/OPTOUT mode ${OTHER_MODE}`;
  }
  return isBroadcast ? findOverlap(prefixes, current?.prefixes ?? []) : '';
}

/** Returns the error for the first new prefix that overlaps another prefix, or '' if none does. */
function findOverlap(prefixes: readonly string[], current: readonly string[]): string {
  for (const [i, prefix] of prefixes.entries()) {
    const old = current.find((other) => isOverlapping(prefix, other));
    if (old !== undefined) return formatOverlapError(prefix, 'an existing prefix', old);
    const other = prefixes.slice(i + 1).find((later) => isOverlapping(prefix, later));
    if (other !== undefined) return formatOverlapError(prefix, 'another provided prefix', other);
  }
  return '';
}

/** Checks whether one prefix starts with the other, which servers do not allow for one client. */
export function isOverlapping(a: string, b: string): boolean {
  return a.startsWith(b) || b.startsWith(a);
}

function formatOverlapError(prefix: string, what: string, other: string): string {
  // Redis prints a prefix only up to the first NUL byte.
  const [a, b] = [prefix, other].map((text) => text.split('\0')[0] ?? '');
  return `ERR Prefix '${a}' overlaps with ${what} '${b}'. Prefixes for a single client must not overlap.`;
}

/**
 * Adds the new prefixes to the current ones. BCAST without a prefix stands for the empty prefix, which matches all
 * keys.
 */
function mergeOptions(parsed: TrackingOptions, current: TrackingOptions | null): TrackingOptions {
  if (!parsed.isBroadcast) return { ...parsed, prefixes: [] };
  const added = parsed.prefixes.length === 0 ? [''] : parsed.prefixes;
  const prefixes = [...new Set([...(current?.prefixes ?? []), ...added])];
  return { ...parsed, prefixes: prefixes.toSorted((a, b) => (a < b ? -1 : 1)) };
}
