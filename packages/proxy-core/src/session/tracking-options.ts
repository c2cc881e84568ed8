import { Buffer } from 'node:buffer';
import { integerOf } from '@undermoon/commands';
import { accept, type Outcome, refuse } from '@undermoon/runtime';

export interface TrackingOptions {
  /** Whether the client hears about every key with one of the prefixes, even if it has not read the key. */
  readonly isBroadcast: boolean;
  /**
   * `isOptIn`: only keys that were read after CLIENT CACHING YES are tracked. `isOptOut`: all keys but those that
   * were read after CLIENT CACHING NO.
   */
  readonly isOptIn: boolean;
  readonly isOptOut: boolean;
  /** Whether the client does not hear about its own writes. */
  readonly isNoLoop: boolean;
  /** The id of the client that gets the invalidations; 0: the client itself. */
  readonly redirect: number;
  /** Ordered by their bytes, with one character per byte. With `isBroadcast` there is at least one. */
  readonly prefixes: readonly string[];
}

export interface TrackingRequest {
  /** The client in the first REDIRECT, which has to exist even if another argument is wrong. Null: none. */
  readonly redirect: number | null;
  /** The new options; null for OFF. For an error it is the text with its code, with one character per byte. */
  readonly outcome: Outcome<TrackingOptions | null, 'REFUSED'>;
}

const NO_WORDS: TrackingOptions = {
  isBroadcast: false,
  isOptIn: false,
  isOptOut: false,
  isNoLoop: false,
  redirect: 0,
  prefixes: [],
};
const SYNTAX = 'ERR syntax error';
const OTHER_MODE =
  'before disabling tracking for this client, and then re-enabling it with a different mode.';

/**
 * Reads CLIENT TRACKING ON|OFF with its options. `args`: the words after TRACKING. `known`: the present options;
 * null: there are none. Errors are those of Redis, in the same order.
 */
export function parseTracking(
  args: readonly Buffer[],
  known: TrackingOptions | null,
): TrackingRequest {
  const [mode = Buffer.alloc(0), ...options] = args;
  let words = NO_WORDS;
  let redirect: number | null = null;
  for (let i = 0; i < options.length; i++) {
    const option = textOf(options[i]).toLowerCase();
    const value = options[i + 1];
    const flag = FLAGS.get(option);
    if (flag !== undefined) words = { ...words, [flag]: true };
    else if (option === 'redirect' && value !== undefined) {
      if (words.redirect !== 0) {
        return refused(redirect, 'ERR A client can only redirect to a single other client');
      }
      const id = integerOf(value);
      if (Number.isNaN(id)) {
        return refused(redirect, 'ERR value is not an integer or out of range');
      }
      redirect ??= id;
      words = { ...words, redirect: id };
      i++;
    } else if (option === 'prefix' && value !== undefined) {
      words = { ...words, prefixes: [...words.prefixes, textOf(value)] };
      i++;
    } else return refused(redirect, SYNTAX);
  }
  const name = textOf(mode).toLowerCase();
  if (name === 'off') return { redirect, outcome: accept(null) };
  if (name !== 'on') return refused(redirect, SYNTAX);
  const reason = reasonAgainst(words, known);
  if (reason !== '') return refused(redirect, reason);
  return { redirect, outcome: accept(optionsOf(words, known)) };
}

/** Checks CLIENT CACHING YES|NO. Returns '' or the text of an error with its code. */
export function cachingRefusal(known: TrackingOptions | null, answer: string): string {
  if (known === null) {
    return 'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled';
  }
  switch (answer.toLowerCase()) {
    case 'yes':
      return known.isOptIn
        ? ''
        : 'ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.';
    case 'no':
      return known.isOptOut
        ? ''
        : 'ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.';
    default:
      return SYNTAX;
  }
}

/**
 * The commands that give a server connection these options. `known`: the options whose prefixes the server has
 * already. `redirect`: the server's id of the client that gets the invalidations; 0: none.
 */
export function trackingCommands(
  options: TrackingOptions,
  redirect: number,
  known: readonly string[],
): readonly Buffer[][] {
  const added = options.prefixes.filter((prefix) => !known.includes(prefix));
  const named = added.filter((prefix) => prefix !== '');
  // In Redis, the empty prefix can only be given by naming no prefix at all, and no other can be added to it.
  const isBare = named.length === 0 || named.length < added.length;
  const groups = [...(named.length > 0 ? [named] : []), ...(isBare ? [[]] : [])];
  return groups.map((prefixes) => trackingCommand(options, redirect, prefixes));
}

function trackingCommand(
  options: TrackingOptions,
  redirect: number,
  prefixes: readonly string[],
): Buffer[] {
  const words = ['CLIENT', 'TRACKING', 'ON'];
  if (redirect !== 0) words.push('REDIRECT', String(redirect));
  if (options.isBroadcast) words.push('BCAST');
  if (options.isOptIn) words.push('OPTIN');
  if (options.isOptOut) words.push('OPTOUT');
  if (options.isNoLoop) words.push('NOLOOP');
  return [
    ...words.map((word) => Buffer.from(word)),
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

function refused(redirect: number | null, text: string): TrackingRequest {
  return { redirect, outcome: refuse('REFUSED', text) };
}

function textOf(bytes: Buffer | undefined): string {
  return bytes === undefined ? '' : bytes.toString('latin1');
}

function reasonAgainst(words: TrackingOptions, known: TrackingOptions | null): string {
  const { isBroadcast, isOptIn, isOptOut, prefixes } = words;
  if (!isBroadcast && prefixes.length > 0) {
    return 'ERR PREFIX option requires BCAST mode to be enabled';
  }
  if (known !== null && known.isBroadcast !== isBroadcast) {
    return `ERR You can't switch BCAST mode on/off ${OTHER_MODE}`;
  }
  if (isBroadcast && (isOptIn || isOptOut)) {
    return 'ERR OPTIN and OPTOUT are not compatible with BCAST';
  }
  if (isOptIn && isOptOut) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if (known !== null && ((isOptIn && known.isOptOut) || (isOptOut && known.isOptIn))) {
    return `ERR You can't switch OPTIN/OPTOUT mode ${OTHER_MODE}`;
  }
  return isBroadcast ? collisionIn(prefixes, known?.prefixes ?? []) : '';
}

function collisionIn(prefixes: readonly string[], known: readonly string[]): string {
  for (const [i, prefix] of prefixes.entries()) {
    const old = known.find((other) => isOverlapping(prefix, other));
    if (old !== undefined) return collision(prefix, 'an existing prefix', old);
    const other = prefixes.slice(i + 1).find((later) => isOverlapping(prefix, later));
    if (other !== undefined) return collision(prefix, 'another provided prefix', other);
  }
  return '';
}

function isOverlapping(a: string, b: string): boolean {
  return a.startsWith(b) || b.startsWith(a);
}

function collision(prefix: string, what: string, other: string): string {
  // Redis shows a prefix only up to the first zero byte.
  const [a, b] = [prefix, other].map((text) => text.split('\0')[0] ?? '');
  return `ERR Prefix '${a}' overlaps with ${what} '${b}'. Prefixes for a single client must not overlap.`;
}

function optionsOf(words: TrackingOptions, known: TrackingOptions | null): TrackingOptions {
  if (!words.isBroadcast) return { ...words, prefixes: [] };
  const added = words.prefixes.length === 0 ? [''] : words.prefixes;
  const prefixes = [...new Set([...(known?.prefixes ?? []), ...added])];
  return { ...words, prefixes: prefixes.toSorted((a, b) => (a < b ? -1 : 1)) };
}
