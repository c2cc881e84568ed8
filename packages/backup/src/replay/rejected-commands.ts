// A replica only counts the commands of its master that fail, and continues. To name them, a first replay samples that
// counter, and a second one runs the commands between two different samples one at a time.
import assert from 'node:assert/strict';
import type { Buffer } from 'node:buffer';

import { KeyPositions } from '@undermoon/commands';
import type { ClientKey, LeftOut } from '@undermoon/migration';
import { createLeftOut, isInternalKey } from '@undermoon/migration/internal';
import { parseInfo, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { toClientDatabase } from '@undermoon/slots/internal';

import { findKeyIndexes, parseSelect } from './log-commands.ts';
import { DATABASE_COUNT, ScratchError, type ScratchServer } from './scratch-server.ts';

/** The commands of a log that the scratch server rejected. */
export interface Rejections {
  /** Keys are latin1. There are none if they are unknown or too many. */
  readonly named: readonly {
    command: string;
    serverDatabase: number;
    keys: readonly string[];
    /** True if the command may have other keys than those. */
    isGuess: boolean;
    error: string;
  }[];
  /** The number of further ones, which a limit kept from being identified. */
  readonly unnamedCount: number;
}

/** The connection on which the scratch server receives the log. */
export interface LogLink {
  send(commands: Buffer): Promise<void>;
  /** Resolves when the server has executed everything that was sent. */
  drain(): Promise<void>;
}

/** Sends a log to the scratch server, piece by piece. */
export interface LogSender {
  send(commands: Buffer, link: LogLink, server: ScratchServer): Promise<void>;
}

const TOO_FEW_DATABASES = `has too few databases. Start it with "--databases ${DATABASE_COUNT}"`;
const SAMPLE_BYTES = 256 * 1024;
/** Limits on the commands that the second replay runs one at a time and names. Each takes two round trips. */
const STEPS_MAX = 200_000;
const NAMED_MAX = 1000;
/** The most keys that are listed for one command, because each becomes an entry of the report. */
const COMMAND_KEYS_MAX = 16;

/** Finds the parts of a log that have rejected commands, without waiting for the server to catch up. */
export class RejectionSampler implements LogSender {
  count = 0;
  /** The offsets in the log between which commands were rejected. */
  readonly #ranges: [from: number, to: number][] = [];
  #offset = 0;

  async send(commands: Buffer, link: LogLink, server: ScratchServer): Promise<void> {
    for (let at = 0; at < commands.length; at += SAMPLE_BYTES) {
      await link.send(commands.subarray(at, at + SAMPLE_BYTES));
      await this.sample(server);
    }
  }

  /** Call this once more when the server has executed the entire log. */
  async sample(server: ScratchServer): Promise<void> {
    const info = parseInfo(await server.call('INFO', 'stats', 'replication'));
    const [count, offset] = [readCount(info), Number(info.get('slave_repl_offset'))];
    if (count > this.count) this.#ranges.push([this.#offset, offset]);
    [this.count, this.#offset] = [count, offset];
  }

  /**
   * Prepares the second replay of a log that starts in `serverDatabase`.
   * @throws BackupError REPLAY if the server lacks a database, and has therefore run its writes in another
   */
  async createFinder(server: ScratchServer, serverDatabase: number): Promise<RejectionFinder> {
    const [succeeded, failed] = [new Set<string>(), new Set<string>()];
    for (const [field, stats] of parseInfo(await server.call('INFO', 'commandstats'))) {
      const name = /^cmdstat_([^|]*)/.exec(field)?.[1]?.toUpperCase() ?? '';
      (/(?:rejected|failed)_calls=[1-9]/.test(stats) ? failed : succeeded).add(name);
    }
    if (failed.has('SELECT')) throw new ScratchError(TOO_FEW_DATABASES);
    // An unknown command is in neither set.
    return new RejectionFinder(
      this.#ranges,
      serverDatabase,
      (name) => failed.has(name) || !succeeded.has(name),
    );
  }
}

/** Identifies the rejected commands in the parts of a log that a `RejectionSampler` has found. */
class RejectionFinder implements LogSender {
  readonly #ranges: [from: number, to: number][];
  readonly #mayFail: (name: string) => boolean;
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  readonly #positions = new KeyPositions();
  readonly #named: Rejections['named'][number][] = [];
  #info: ReadonlyMap<string, string> = new Map([['unexpected_error_replies', '0']]);
  #offset = 0;
  #steps = 0;
  #serverDatabase: number;

  constructor(
    ranges: [from: number, to: number][],
    serverDatabase: number,
    mayFail: (name: string) => boolean,
  ) {
    this.#serverDatabase = serverDatabase;
    this.#ranges = ranges;
    this.#mayFail = mayFail;
  }

  async send(commands: Buffer, link: LogLink, server: ScratchServer): Promise<void> {
    const scanner = this.#scanner;
    const readArg = (i: number): string =>
      commands.toString('latin1', scanner.argStart[i], scanner.argEnd[i]);
    let sentTo = 0;
    for (let at = 0; at < commands.length && this.#isSearching;) {
      at = scanner.scan(commands, at, commands.length);
      assert(at > 0, 'a log segment ends within a command');
      this.#serverDatabase = parseSelect(commands, scanner) ?? this.#serverDatabase;
      if (scanner.argc === 0 || !this.#isInRange(this.#offset + at)) continue;
      const command = readArg(0).toUpperCase();
      if (!this.#mayFail(command)) continue;
      await link.send(commands.subarray(sentTo, at));
      await link.drain();
      sentTo = at;
      const error = await this.#fetchNewError(server);
      if (error === null) continue;
      const { indexes, isGuess } = findKeyIndexes(commands, scanner, this.#positions);
      const keys = indexes.length > COMMAND_KEYS_MAX ? [] : indexes.map(readArg);
      this.#named.push({ command, serverDatabase: this.#serverDatabase, keys, isGuess, error });
    }
    await link.send(commands.subarray(sentTo));
    this.#offset += commands.length;
  }

  /** Call this when the server has executed the entire log. */
  async finish(server: ScratchServer): Promise<Rejections> {
    const count = readCount(parseInfo(await server.call('INFO', 'stats')));
    return { named: this.#named, unnamedCount: count - this.#named.length };
  }

  get #isSearching(): boolean {
    return this.#ranges.length > 0 && this.#steps < STEPS_MAX && this.#named.length < NAMED_MAX;
  }

  /** @param end The offset after a command. It never decreases. */
  #isInRange(end: number): boolean {
    while ((this.#ranges[0]?.[1] ?? Infinity) < end) this.#ranges.shift();
    return (this.#ranges[0]?.[0] ?? Infinity) < end;
  }

  /** Returns the code of the error if a command was rejected since the last call. */
  async #fetchNewError(server: ScratchServer): Promise<string | null> {
    const [before, info] = [
      this.#info,
      parseInfo(await server.call('INFO', 'stats', 'errorstats')),
    ];
    this.#info = info;
    this.#steps += 1;
    if (readCount(info) === readCount(before)) return null;
    const codes = [...info]
      .filter(([field, value]) => field.startsWith('errorstat_') && value !== before.get(field))
      .map(([field]) => field.slice('errorstat_'.length));
    // The failures that `rewriteLog` ignores are counted as ERR.
    return codes.find((code) => code !== 'ERR') ?? 'ERR';
  }
}

/** Describes the rejected commands that affect a selected key, or whose keys are unknown. */
export function describeRejections(
  { named, unnamedCount }: Rejections,
  isSelected: (key: ClientKey) => boolean,
): LeftOut[] {
  const unknown = { database: null, key: null };
  const leftOut = named.flatMap(({ command, serverDatabase, keys, isGuess, error }): LeftOut[] => {
    const reason = `the replay rejected it with ${error}. Either a replica did too, or the scratch server lacks a module`;
    const database = toClientDatabase(serverDatabase);
    const selected = keys.flatMap((key) =>
      database !== null && !isInternalKey(key) && isSelected({ database, key })
        ? createLeftOut({ database, key }, reason, command)
        : [],
    );
    const isUnknown = selected.length === 0 && (isGuess || keys.length === 0);
    return isUnknown
      ? [{ ...unknown, command, message: `left out ${command}: ${reason}` }]
      : selected;
  });
  const message = `left out ${unnamedCount} more commands that the replay rejected, on unknown keys`;
  return unnamedCount > 0 ? [...leftOut, { ...unknown, command: null, message }] : leftOut;
}

function readCount(info: ReadonlyMap<string, string>): number {
  const count = Number(info.get('unexpected_error_replies'));
  assert(Number.isInteger(count), 'the server does not count rejected commands');
  return count;
}
