import { hash } from 'node:crypto';
import type { LoadPart } from '../redis-benchmark.ts';

/** One load of the command mix. */
export interface MixRow {
  readonly name: string;
  readonly title: string;
  readonly part: LoadPart;
  /** Requests per sample. A transaction counts as one. */
  readonly requests: number;
  /** Maximum CPU time of upstream mode, relative to nutcracker. */
  readonly upstreamGoal: number | null;
  /** Maximum CPU time of the standalone port, relative to upstream mode. */
  readonly standaloneGoal: number | null;
}

export const MIX_SHARDS = 4;
const MIX_KEY_COUNT = 10_000;
const LARGE_KEY_COUNT = 16;
const STANDALONE_GOAL = 1.6;

const VALUE = 'v'.repeat(64);
const KEY = 'k:__rand_int__';
const SCRIPT = 'return redis.call("get",KEYS[1])';
const EVAL = ['EVAL', SCRIPT, '1', KEY];
const EVALSHA = ['EVALSHA', hash('sha1', SCRIPT), '1', KEY];
const SET_1K = ['SET', 'b:__rand_int__', 'v'.repeat(1024)];
const MSET = ['MSET', ...repeat(10, 'm:__rand_int__', 'v')];
const LRANGE = ['LRANGE', 'list:__rand_int__', '0', '99'];
/** Every `__rand_1st__` of a sequence has the same value. */
const MULTI = `MULTI ; SET t:{__rand_1st__}:v ${VALUE} ; INCR t:{__rand_1st__}:n ; EXEC`.split(' ');
const P16 = { pipeline: 16 };
const LARGE = { keyCount: LARGE_KEY_COUNT };

type Entry = [
  name: string,
  title: string,
  requests: number,
  upstreamGoal: number | null,
  command: string[],
  overrides?: Partial<LoadPart>,
];

const ENTRIES: readonly Entry[] = [
  ['get', '`GET`', 30_000, 0.9, ['GET', KEY]],
  ['get-p16', '`GET`, pipeline 16', 200_000, 0.45, ['GET', KEY], P16],
  ['set-1k-p16', '`SET` 1 KiB, pipeline 16', 100_000, 0.7, SET_1K, P16],
  ['mget-10', '`MGET` of 10 keys', 10_000, 0.85, ['MGET', ...repeat(10, KEY)]],
  ['mget-100', '`MGET` of 100 keys', 2000, 1, ['MGET', ...repeat(100, KEY)]],
  ['mset-10', '`MSET` of 10 keys', 10_000, 0.9, MSET],
  ['del-10', '`DEL` of 10 keys', 10_000, 0.9, ['DEL', ...repeat(10, 'd:__rand_int__')]],
  ['eval', '`EVAL`', 20_000, 0.85, EVAL],
  ['eval-p16', '`EVAL`, pipeline 16', 60_000, 0.55, EVAL, P16],
  ['lrange-100', '`LRANGE` of 100', 15_000, 0.85, LRANGE, LARGE],
  ['get-100k', '`GET` 100 KiB', 4000, 1, ['GET', 'big:__rand_int__'], LARGE],
  ['evalsha', '`EVALSHA`', 20_000, null, EVALSHA],
  ['evalsha-p16', '`EVALSHA`, pipeline 16', 60_000, null, EVALSHA, P16],
  ['set', '`SET`', 20_000, null, ['SET', KEY, VALUE]],
  ['multi', '`MULTI`, `SET`, `INCR`, `EXEC`', 5000, null, MULTI],
];

export const MIX_ROWS: readonly MixRow[] = ENTRIES.map(
  ([name, title, requests, upstreamGoal, command, overrides]) => ({
    name,
    title,
    requests,
    part: createPart(command, overrides),
    upstreamGoal,
    // Most replies of the standalone port pass through two proxies, and copying dominates the cost of large ones.
    standaloneGoal: upstreamGoal === null || name === 'get-100k' ? null : STANDALONE_GOAL,
  }),
);

/** Describes a load of 50 clients, by default without pipelining. */
export function createPart(
  command: readonly string[],
  overrides: Partial<LoadPart> = {},
): LoadPart {
  return {
    connections: 50,
    pipeline: 1,
    isKeptAlive: true,
    keyCount: MIX_KEY_COUNT,
    command,
    ...overrides,
  };
}

/** Returns the load of a row, changed to read the keys that `startRedisInstance` preloads. */
export function getPreloadedPart(name: string): LoadPart {
  const part = MIX_ROWS.find((row) => row.name === name)?.part;
  if (part === undefined) throw new Error(`the command mix has no row ${name}`);
  return { ...part, command: part.command.map((arg) => (arg === KEY ? 'v64:__rand_int__' : arg)) };
}

/** Formats a number as `__rand_int__` does. */
export function formatKeyIndex(index: number): string {
  return `${index}`.padStart(12, '0');
}

/** Lists the commands that create the keys which the rows read. */
export function listFillCommands(): string[][] {
  const indexes = Array.from({ length: MIX_KEY_COUNT }, (_, i) => formatKeyIndex(i));
  return [
    ...indexes.map((index) => ['SET', `k:${index}`, VALUE]),
    // nutcracker has no SCRIPT LOAD, so this loads the script into every server.
    ...indexes.slice(0, 100).map((index) => ['EVAL', SCRIPT, '1', `k:${index}`]),
    ...indexes.slice(0, LARGE_KEY_COUNT).flatMap((index) => [
      ['SET', `big:${index}`, 'v'.repeat(100 * 1024)],
      ['DEL', `list:${index}`],
      ['RPUSH', `list:${index}`, ...repeat(100, 'item-00000000')],
    ]),
  ];
}

function repeat(count: number, ...args: string[]): string[] {
  return Array.from({ length: count }, () => args).flat();
}
