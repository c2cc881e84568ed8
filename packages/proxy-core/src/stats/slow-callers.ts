// Only a server knows which command was slow, as opposed to queued behind a slow one. But it sees a shared connection,
// prefixed keys and wrapped scripts. So each proxy keeps the input for which its clients had to wait, and looks for the
// servers' entries in it when the slow log is read.
//
// A script is wrapped if the proxy has put its own Lua code around the client's source.
import type { SlowEntry } from '@undermoon/cluster-meta';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { getOrCreate } from '@undermoon/runtime';
import { redactArguments, redactInput } from '../auth/redaction.ts';
import { truncateArguments } from '../protocol/truncate-argument.ts';
import { findCommandId } from '../protocol/command-names.ts';
import { getFirstSplitKey } from '../protocol/split-command.ts';

/** Waits of each order of magnitude have their own memory, so that many short ones cannot evict a long one. */
const TIER_BYTES_MAX = 1024 * 1024;
const TIER_LIMITS_MS = [25, 100, 1000, Infinity];
const WAIT_OVERHEAD_BYTES = 512;
/** Servers log whole seconds, by their own clocks. */
const CLOCK_TOLERANCE_MS = 2000;
/** Limits the time for which one query blocks the event loop. */
const COMPARISONS_MAX = 5000;
/** Searching this much input for a key costs about as much as one comparison. */
const BYTES_PER_COMPARISON = 16_384;
/** So does checking the times of this many waits. */
const WAITS_PER_COMPARISON = 1000;
/** Prefixes and added arguments move the points at which a server truncates, so only the beginnings are compared. */
const COMPARED_ARGS = 24;
const COMPARED_BYTES = 64;
const SCRIPT = /^(?:eval|fcall)/;
/** The start of a wrapped script, or a digest, which may stand for one. */
const WRAPPER = /^(?:(?:#.*\n)?\s*local (?:_run,|source=table)|[\da-f]{40}$)/;

interface Caller {
  readonly peer: string;
  readonly isClosed: boolean;
  readonly session: { name: string; keyPrefix: string; principal: { user: string | null } };
}

interface Wait {
  readonly caller: Pick<SlowEntry, 'client' | 'clientName' | 'user'>;
  readonly keyPrefix: string;
  /** Encoded commands in Latin-1, without credentials. */
  readonly input: string;
  /** When the wait ended, in Unix milliseconds. */
  readonly endMs: number;
  readonly waitedMs: number;
  /** The client has disconnected, so its command may have run for longer than it waited. */
  readonly isClosed: boolean;
}

/** Finds the clients of one event loop that have sent slow commands. */
export class SlowCallers {
  /** The waits below each limit, oldest first, and their `size` in bytes. */
  readonly #tiers = TIER_LIMITS_MS.map((limitMs) => ({ limitMs, size: 0, waits: [] as Wait[] }));

  /** Copies the commands for which a client has waited until `endMs`. */
  record(
    { peer, session, isClosed }: Caller,
    bytes: Buffer,
    endMs: number,
    waitedMs: number,
  ): void {
    const { name, keyPrefix, principal } = session;
    // The client has not logged in.
    if (principal.user === null) return;
    const caller = { client: peer, clientName: name, user: principal.user };
    const wait = { caller, keyPrefix, input: redactInput(bytes), endMs, waitedMs, isClosed };
    const tier = this.#tiers.find(({ limitMs }) => waitedMs < limitMs);
    if (tier === undefined) return;
    tier.waits.push(wait);
    tier.size += getSize(wait);
    while (tier.size > TIER_BYTES_MAX) tier.size -= getSize(tier.waits.shift() ?? wait);
  }

  /** Returns the entries whose callers were found, with their own commands. Each command explains one entry at most. */
  find(entries: readonly SlowEntry[]): SlowEntry[] {
    const all = this.#tiers.flatMap(({ waits }) => waits);
    const parsed = new Map<Wait, string[][]>();
    let budget = COMPARISONS_MAX;
    return entries.flatMap((entry) => {
      const candidates = budget > 0 ? all.filter((wait) => isDuring(entry, wait)) : [];
      budget -= all.length / WAITS_PER_COMPARISON;
      for (const wait of candidates.toSorted((a, b) => rank(entry, a) - rank(entry, b))) {
        if (budget <= 0) break;
        budget -= getSize(wait) / BYTES_PER_COMPARISON;
        if (!mayHaveKey(wait, getFirstKey(entry.args))) continue;
        const commands = getOrCreate(parsed, wait, () => parseCommands(wait.input));
        budget -= commands.length;
        const index = commands.findIndex((sent) => isRewritten(entry.args, sent, wait.keyPrefix));
        if (index >= 0) return { ...entry, ...wait.caller, args: commands.splice(index, 1).flat() };
      }
      return [];
    });
  }
}

/** Returns the arguments for a `SlowEntry`. What a server redacts by itself depends on its version. */
export function decodeArguments(args: readonly Uint8Array[]): string[] {
  return redactArguments(args).map((arg) => Buffer.from(arg).toString('latin1'));
}

function getSize({ input, caller }: Wait): number {
  return input.length + caller.clientName.length + WAIT_OVERHEAD_BYTES;
}

/** Checks whether a slow log entry fits a client's wait by its time and duration, and by its client if known. */
function isDuring({ second, durationUs, user, client }: SlowEntry, wait: Wait): boolean {
  const { endMs, waitedMs, isClosed, caller } = wait;
  const durationMs = durationUs / 1000;
  if (Math.abs(second * 1000 - endMs) > Math.max(waitedMs, durationMs) + CLOCK_TOLERANCE_MS)
    return false;
  // The wait is measured from the end of the dispatch, when the command may be running already.
  return (isClosed || waitedMs >= durationMs / 2) && (user === '' || client === caller.client);
}

/** Prefers the shortest wait that covers the command. Clients that were queued behind it have waited less. */
function rank({ durationUs }: SlowEntry, { waitedMs }: Wait): number {
  const excessMs = waitedMs - durationUs / 1000;
  // Lower is better. A wait that is shorter than the command gets a penalty.
  return excessMs >= 0 ? excessMs : CLOCK_TOLERANCE_MS - excessMs;
}

function parseCommands(input: string): string[][] {
  const bytes = Buffer.from(input, 'latin1');
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const commands: string[][] = [];
  for (let pos = 0; pos < bytes.length && (pos = scanner.scan(bytes, pos, bytes.length)) > 0;)
    if (commands.length < COMPARISONS_MAX)
      commands.push(decodeArguments(truncateArguments(bytes, scanner)));
  return commands;
}

/** Checks whether a proxy may have turned the command `sent` into `logged`. */
function isRewritten(logged: readonly string[], sent: readonly string[], prefix: string): boolean {
  const [loggedName = '', sentName = ''] = [logged[0]?.toLowerCase(), sent[0]?.toLowerCase()];
  const isScript = SCRIPT.test(loggedName) && SCRIPT.test(sentName);
  if (!isScript && loggedName !== sentName) return false;
  // The command of a tenant has its key prefix somewhere. The empty prefix always passes.
  if (!logged.some((arg) => arg.includes(prefix))) return false;
  const own = sent.map((arg) => getHead(arg, ''));
  const theirs = logged.map((arg) => getHead(arg, prefix));
  const firstKey = findSplitKey(sentName);
  // A command that the proxy splits by key reaches each server with only some of its keys.
  if (firstKey > 0) return own.includes(theirs[firstKey] ?? '', firstKey);
  // A wrapper changes the source or digest, and adds arguments.
  const isLonger = logged.length > Math.min(sent.length, COMPARED_ARGS);
  if (isScript && isLonger && WRAPPER.test(logged[1] ?? ''))
    return own.slice(prefix === '' ? 2 : 3, COMPARED_ARGS).every((arg) => theirs.includes(arg));
  // If the names differ, as for EVAL and EVALSHA, argument 1 may be the source in one and the digest in the other.
  const from = loggedName === sentName ? 1 : 2;
  return own.length === theirs.length && own.every((arg, i) => i < from || arg === theirs[i]);
}

/** Searches for a whole line, which is cheaper than parsing the input. */
function mayHaveKey({ input, keyPrefix }: Wait, key: string): boolean {
  const [line = ''] = getHead(key, keyPrefix).split('\r', 1);
  return line === '' || input.includes(`\n${line}${line.length < COMPARED_BYTES ? '\r' : ''}`);
}

function getFirstKey(args: readonly string[]): string {
  const [name = '', , keyCount, key = ''] = args;
  if (!SCRIPT.test(name.toLowerCase())) return args[Math.max(1, findSplitKey(name))] ?? '';
  return keyCount === '0' ? '' : key;
}

/** Returns the index of the first key of a command that the proxy can split, such as MGET, or else -1. */
function findSplitKey(name: string): number {
  return getFirstSplitKey(findCommandId(Buffer.from(name)));
}

/** Returns the part of an argument that is compared: its beginning, without the tenant's key prefix. */
function getHead(arg: string, prefix: string): string {
  return arg.slice(arg.startsWith(prefix) ? prefix.length : 0).slice(0, COMPARED_BYTES);
}
