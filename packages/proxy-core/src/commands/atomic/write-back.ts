// Chooses what goes back to a shard that has lent keys: the commands that have changed their copies, so that it raises the
// same events as one server would, and keeps its keys' counters. A key whose commands could have another effect there goes
// back as a whole value. The home's record always has those, for a shard that finishes without the coordinator.
import {
  COMMAND_FLAG,
  COMMAND_ID,
  commandName,
  hasFlag,
  isFunctionCall,
  isScript,
  KeyPositions,
  locateKeys,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import { RENAME_AWAY } from '../../protocol/commit-scripts.ts';
import { getBulkPayload, isError, splitElements } from '../../protocol/replies.ts';
import { EMPTY, type Part, splitBulks, splitReplies } from './messages.ts';
import { findDestination } from './operation.ts';
import { encodeCall } from './server-calls.ts';

/** The writes to one key whose effect depends only on its value. `pin-expiries.ts` takes care of their times. */
const REPEATABLE: ReadonlySet<string> = new Set(
  `append bitfield decr decrby delex delifeq expire expireat geoadd getdel getex getset hdel hgetdel hincrby hincrbyfloat
  hmset hset hsetnx incr incrby incrbyfloat linsert lpop lpush lpushx lrem lset ltrim persist pexpire pexpireat pfadd
  psetex rpop rpush rpushx sadd set setbit setex setnx setrange srem xack xdel xgroup|create xgroup|destroy xgroup|setid
  xsetid xtrim zadd zincrby zpopmax zpopmin zrem zremrangebylex zremrangebyrank zremrangebyscore`.split(
    /\s+/,
  ),
);
const ZERO = Buffer.from(':0\r\n');
const NULLS = { 2: Buffer.from('$-1\r\n'), 3: Buffer.from('_\r\n') };
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const positions = new KeyPositions();

/** A command that has run at the home. Without a reply, it may have done anything to its keys. */
interface Executed {
  readonly command: Buffer;
  readonly reply: Buffer | null;
}

/** What a command has done to one of its keys: this command, nothing, or `null` if only the value tells. */
type Effect = readonly (Buffer | string)[] | 'none' | 'renamed' | null;

function identify(command: Buffer): number {
  scanner.scan(command, 0, command.length);
  return resolveCommand(command, scanner);
}

export function hasFunctionCall(body: Buffer): boolean {
  return splitReplies(body).some((command) => isFunctionCall(identify(command)));
}

/** Takes the logs out of the scripts' replies. See `lua/wrapper/log-writes.ts`. */
export function readLogs(
  body: Buffer,
  given: readonly Buffer[],
  protocol: 2 | 3,
): { replies: Buffer[]; executed: Executed[] } {
  const executed: Executed[] = [];
  const replies = splitReplies(body).map((command, i) => {
    const id = identify(command);
    const reply = requireDefined(given[i]);
    const isLua = id >= 0 && isScript(id);
    if (!isLua || isFunctionCall(id) || isError(reply)) {
      if (isLua || !isError(reply)) executed.push({ command, reply: isLua ? null : reply });
      return reply;
    }
    const [log = ZERO, result = NULLS[protocol]] = splitElements(reply);
    const entries = splitElements(log).map(splitElements);
    if (log.equals(ZERO) || entries.some((entry) => entry.some((each) => isError(each))))
      executed.push({ command, reply: null });
    else
      for (const [own = ZERO, ...args] of entries)
        executed.push({ command: encodeCommand(args.map(getBulkPayload)), reply: own });
    return result;
  });
  return { replies, executed };
}

/** Returns the position of the ID among the arguments of XADD. */
function findEntryId(args: readonly Buffer[]): number {
  let at = 2;
  for (; at < args.length && /^[a-z]/i.test(String(args[at])); at++) {
    if (!/^(?:MAXLEN|MINID|LIMIT)$/i.test(String(args[at]))) continue;
    at += /^[=~]$/.test(String(args[at + 1])) ? 2 : 1;
  }
  return at;
}

/** Puts what a command has chosen by chance, or by the clock, into its arguments. Returns `null` if it did nothing. */
function fixChoice(id: number, args: readonly Buffer[], reply: Buffer): (Buffer | string)[] | null {
  const isList = reply[0] === 0x2a || reply[0] === 0x7e;
  const chosen = (isList ? splitElements(reply) : [reply])
    .filter((each) => each[0] === 0x24 && each[1] !== 0x2d)
    .map(getBulkPayload);
  const [first] = chosen;
  if (first === undefined) return null;
  return id === COMMAND_ID.XADD
    ? args.with(findEntryId(args), first)
    : ['SREM', args[1] ?? EMPTY, ...chosen];
}

/** A script's log has no replies that are lists. */
function hasKnownChoice(id: number, args: readonly Buffer[], reply: Buffer): boolean {
  return (
    id === COMMAND_ID.XADD || (id === COMMAND_ID.SPOP && (args.length === 2 || !reply.equals(ZERO)))
  );
}

/** Returns commands that have the same effect again, also where a script has read the clock or drawn a number. */
export function listRepeatable(executed: readonly Executed[]): Buffer {
  const commands = executed.flatMap(({ command, reply }) => {
    const id = identify(command);
    if (id >= 0 && hasFlag(id, COMMAND_FLAG.READONLY)) return [];
    const args = splitBulks(command);
    if (reply === null || !hasKnownChoice(id, args, reply)) return command;
    const fixed = fixChoice(id, args, reply);
    return fixed === null ? [] : encodeCommand(fixed);
  });
  return commands.length === 0 ? encodeCommand(['PING']) : Buffer.concat(commands);
}

/** @param index The key's position among the command's keys, and `at` among its arguments. */
function findEffect(
  id: number,
  args: readonly Buffer[],
  reply: Buffer,
  { index, at }: { readonly index: number; readonly at: number },
): Effect {
  const [name = EMPTY, key = EMPTY, next = EMPTY] = [args[0], args[at], args[at + 1]];
  const element = reply[0] === 0x24 && reply[1] !== 0x2d ? getBulkPayload(reply) : null;
  const unless = (hasFailed: boolean, effect: Effect): Effect => (hasFailed ? 'none' : effect);
  const getEnd = (i: number): string => String(args[i]).toUpperCase().charAt(0);
  switch (id) {
    case COMMAND_ID.DEL:
    case COMMAND_ID.UNLINK:
      return [name, key];
    case COMMAND_ID.MSET:
      return ['SET', key, next];
    case COMMAND_ID.MSETNX:
      return unless(reply.equals(ZERO), ['SET', key, next]);
    case COMMAND_ID.MSETEX: {
      const options = args.slice(2 + 2 * Number(args[1]));
      const times = options.filter((option) => !/^[NX]X$/i.test(String(option)));
      return unless(reply.equals(ZERO), ['SET', key, next, ...times]);
    }
    case COMMAND_ID.RENAME:
    case COMMAND_ID.RENAMENX:
      return unless(
        reply.equals(ZERO) && id === COMMAND_ID.RENAMENX,
        index === 0 ? 'renamed' : null,
      );
    case COMMAND_ID.SMOVE:
      return unless(reply.equals(ZERO), [index === 0 ? 'SREM' : 'SADD', key, args[3] ?? EMPTY]);
    case COMMAND_ID.LMOVE:
    case COMMAND_ID.RPOPLPUSH: {
      const end = id === COMMAND_ID.LMOVE ? getEnd(3 + index) : 'RL'.charAt(index);
      const effect = index === 0 ? [`${end}POP`, key] : [`${end}PUSH`, key, element ?? EMPTY];
      return unless(element === null, effect);
    }
    case COMMAND_ID.XADD:
      return fixChoice(id, args, reply) ?? 'none';
    case COMMAND_ID.GEOSEARCHSTORE:
    case COMMAND_ID.ZRANGESTORE:
      return unless(index > 0, null);
    default:
      if (REPEATABLE.has(commandName(id))) return args;
      return unless((findDestination(id) ?? index) !== index, null);
  }
}

/**
 * Returns the commands for each shard.
 * @param values What the record has for each: the commands for stand-ins, and the whole values that have changed.
 */
export function planWriteBack(
  part: Pick<Part, 'id' | 'slot' | 'borrowed' | 'unsaved'>,
  executed: readonly Executed[],
  values: ReadonlyMap<number, Buffer>,
): Map<number, Buffer> {
  const unsaved = new Set(part.unsaved);
  const repeated = new Map<string, number>();
  for (const [key, mode, shard] of part.borrowed)
    if (mode === 'value' && !unsaved.has(key)) repeated.set(key, shard);
  const effects: (readonly [key: string, command: Buffer])[] = [];
  for (const { command, reply } of executed) {
    const id = identify(command);
    if (id >= 0 && hasFlag(id, COMMAND_FLAG.READONLY)) continue;
    const args = splitBulks(command);
    const isKnown = id >= 0 && locateKeys(id, command, scanner, positions) > 0;
    const keysAt = [...(isKnown ? positions.indexes.subarray(0, positions.count) : args.keys())];
    // A key that is moved onto itself loses and gains in one step.
    const [first, second, third] = keysAt.map((at) => args[at]);
    const isOntoItself = third === undefined && second !== undefined && first?.equals(second);
    const isPlain = isKnown && reply !== null && isOntoItself !== true;
    for (const [index, at] of keysAt.entries()) {
      const key = requireDefined(args[at]).toString('latin1');
      if (!repeated.has(key)) continue;
      const effect = isPlain ? findEffect(id, args, reply, { index, at }) : null;
      if (effect === null) repeated.delete(key);
      else if (effect === 'renamed') effects.push([key, encodeCall(RENAME_AWAY, part, [key])]);
      else if (effect !== 'none') effects.push([key, encodeCommand(effect)]);
    }
  }
  const backs = new Map<number, Buffer[]>();
  for (const [shard, commands] of values) {
    const isWhole = (command: Buffer): boolean =>
      !repeated.has(splitBulks(command)[1]?.toString('latin1') ?? '');
    backs.set(shard, splitReplies(commands).filter(isWhole));
  }
  for (const [key, command] of effects) {
    const shard = repeated.get(key);
    if (shard !== undefined) getOrCreate(backs, shard, () => []).push(command);
  }
  return new Map(Array.from(backs, ([shard, commands]) => [shard, Buffer.concat(commands)]));
}
