// The parts of a transaction run at slightly different times. Each counts its TTLs from the transaction's instant, so that
// keys with one TTL expire together.
import { COMMAND_ID, resolveCommand } from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { splitBulks } from './messages.ts';

/** A time that is closer than this may have passed when the server runs the command. */
const MARGIN_MS = 1000;
const TIME_MS_MAX = 2 ** 50;

/** The milliseconds per unit of each option, and whether it is a time rather than a TTL. */
const UNITS = {
  EX: [1000, false],
  PX: [1, false],
  EXAT: [1000, true],
  PXAT: [1, true],
} as const;
type Unit = keyof typeof UNITS;

/** The commands whose second argument is the time, and the prefix of the names of their family. */
const NAMED: ReadonlyMap<number, readonly [Unit, family: string]> = new Map([
  [COMMAND_ID.EXPIRE, ['EX', '']],
  [COMMAND_ID.PEXPIRE, ['PX', '']],
  [COMMAND_ID.EXPIREAT, ['EXAT', '']],
  [COMMAND_ID.PEXPIREAT, ['PXAT', '']],
  [COMMAND_ID.HEXPIRE, ['EX', 'H']],
  [COMMAND_ID.HPEXPIRE, ['PX', 'H']],
]);

/** The commands with options such as EX, and the position of their first option. */
const OPTIONS_AT: ReadonlyMap<number, number> = new Map([
  [COMMAND_ID.SET, 3],
  [COMMAND_ID.SETEX, 3],
  [COMMAND_ID.PSETEX, 3],
  [COMMAND_ID.GETEX, 2],
  [COMMAND_ID.HGETEX, 2],
  [COMMAND_ID.HSETEX, 2],
  [COMMAND_ID.MSETEX, 2],
]);

/** A key that runs with its TTL, because a later command must still find it. Its time is corrected afterwards. */
export interface Pin {
  readonly key: string;
  readonly ttlMs: number;
  readonly expiresAtMs: number;
}

interface Timed {
  readonly keys: readonly Buffer[];
  readonly isForFields: boolean;
  readonly unit: Unit;
  readonly value: Buffer | undefined;
  readonly encode: (unit: 'PX' | 'PXAT', value: number) => Buffer;
}

const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

function isUnit(word: string): word is Unit {
  return Object.hasOwn(UNITS, word);
}

function parseTimed(command: Buffer): Timed | null {
  scanner.scan(command, 0, command.length);
  const id = resolveCommand(command, scanner);
  const [named, optionsAt] = [NAMED.get(id), OPTIONS_AT.get(id)];
  if ((named ?? optionsAt) === undefined || (id === COMMAND_ID.SET && scanner.argc < 5))
    return null;
  const given = splitBulks(command);
  const [, key = command, second, third] = given;
  let args: (Buffer | string)[] = given;
  if (named !== undefined) {
    const [unit, family] = named;
    const encode: Timed['encode'] = (to, value) =>
      encodeCommand([`${family}PEXPIRE${to === 'PX' ? '' : 'AT'}`, key, value, ...args.slice(3)]);
    return { keys: [key], isForFields: family !== '', unit, value: second, encode };
  }
  if ((id === COMMAND_ID.SETEX || id === COMMAND_ID.PSETEX) && args.length === 4)
    args = ['SET', key, third ?? '', id === COMMAND_ID.SETEX ? 'EX' : 'PX', second ?? ''];
  const pairCount = id === COMMAND_ID.MSETEX ? Number(key) : 0;
  const from = (optionsAt ?? 0) + 2 * pairCount;
  const words = args.map((arg, i) => (i < from || arg.length > 6 ? '' : String(arg).toUpperCase()));
  // The argument of IFEQ and its relatives, and the fields, can be any text.
  const at = words.findIndex(
    (word, i) => (isUnit(word) || word === 'FIELDS') && !words[i - 1]?.startsWith('IF'),
  );
  const unit = words[at] ?? '';
  if (!isUnit(unit)) return null;
  const pairs = args.slice(2, from).filter((_, i) => i % 2 === 0);
  return {
    keys: pairCount === 0 ? [key] : pairs.map((each) => Buffer.from(each)),
    isForFields: id === COMMAND_ID.HGETEX || id === COMMAND_ID.HSETEX,
    unit,
    value: Buffer.from(args[at + 1] ?? ''),
    encode: (to, value) => encodeCommand([...args.slice(0, at), to, value, ...args.slice(at + 2)]),
  };
}

/** Returns the index of the last command that has each argument. A script may take a key from any of them. */
function findLastUses(commands: readonly Buffer[]): Map<string, number> {
  const uses = new Map<string, number>();
  for (const [index, command] of commands.entries())
    for (const arg of splitBulks(command)) uses.set(arg.toString('latin1'), index);
  return uses;
}

/**
 * Rewrites commands so that their times count from `atMs`. One that the server would reject, or that deletes its key at
 * once, stays as it is.
 */
export function pinExpiries(
  given: readonly Buffer[],
  { atMs, nowMs }: { readonly atMs: number; readonly nowMs: number },
): { commands: Buffer[]; pins: Pin[] } {
  const pins: Pin[] = [];
  let lastUses: ReadonlyMap<string, number> | undefined;
  const commands = given.map((command, index) => {
    const timed = parseTimed(command);
    if (timed === null || !/^[1-9]\d{0,15}$/.test(String(timed.value))) return command;
    const [unitMs, isTime] = UNITS[timed.unit];
    const expiresAtMs = Number(timed.value) * unitMs + (isTime ? 0 : atMs);
    if (expiresAtMs <= atMs || expiresAtMs > TIME_MS_MAX) return command;
    const isUsedAgain = (key: Buffer): boolean =>
      ((lastUses ??= findLastUses(given)).get(key.toString('latin1')) ?? 0) > index;
    if (expiresAtMs > Math.max(atMs, nowMs) + MARGIN_MS || !timed.keys.some(isUsedAgain))
      return isTime ? command : timed.encode('PXAT', expiresAtMs);
    const ttlMs = expiresAtMs - atMs;
    for (const key of timed.isForFields ? [] : timed.keys)
      pins.push({ key: key.toString('latin1'), ttlMs, expiresAtMs });
    return timed.encode('PX', ttlMs);
  });
  return { commands, pins };
}
