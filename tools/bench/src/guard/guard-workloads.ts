/**
 * What the counted proxy is: a master's proxy in a cluster with default settings, of three shards or of eight, or one in
 * upstream mode.
 */
export type SubjectName = 'cluster' | 'eight-shards' | 'upstream';

/** A load of the guard. In each batch, every client sends one pipeline. */
export interface GuardWorkload {
  readonly name: string;
  readonly subject: SubjectName;
  /** Uses the standalone port and the keys of all shards, instead of the cluster port and the proxy's own. */
  readonly isStandalone: boolean;
  readonly clients: number;
  /** `KEY` stands for the next key. */
  readonly pipeline: readonly (readonly string[])[];
}

export const KEY = '$key';
const VALUE = 'v'.repeat(64);

const repeat = <T>(count: number, ...items: T[]): T[] =>
  Array.from({ length: count }, () => items).flat();
const GET = ['GET', KEY];
const SET = ['SET', KEY, VALUE];
const MGET = ['MGET', ...repeat(10, KEY)];
const EVAL = ['EVAL', 'return redis.call("get",KEYS[1])', '1', KEY];
const MSET = ['MSET', ...repeat(10, KEY, VALUE)];
const TRANSACTION = [['MULTI'], ...repeat(4, SET), ['EXEC']];
const SET_BOTH = 'redis.call("set",KEYS[1],ARGV[1]) return redis.call("set",KEYS[2],ARGV[1])';

/** Reads come first, because a recent write makes a read across shards take locks. */
const ENTRIES: readonly [name: string, clients: number, pipeline: string[][]][] = [
  ['cluster-get', 8, [GET]],
  ['cluster-get-p16', 4, repeat(16, GET)],
  ['standalone-get-p16', 4, repeat(16, GET)],
  ['standalone-mget-10', 4, [MGET]],
  ['cluster-set', 8, [SET]],
  ['cluster-set-p16', 4, repeat(16, SET)],
  ['cluster-mixed-p16', 4, repeat(4, GET, GET, SET, GET)],
  ['cluster-eval-p16', 4, repeat(16, EVAL)],
  ['standalone-set-p16', 4, repeat(16, SET)],
  ['eight-shards-mset-10', 4, [MSET]],
  ['eight-shards-multi-4', 4, TRANSACTION],
  ['eight-shards-eval-2', 4, [['EVAL', SET_BOTH, '2', KEY, KEY, VALUE]]],
  ['upstream-get', 8, [GET]],
  ['upstream-get-p16', 4, repeat(16, GET)],
  ['upstream-mget-10', 4, [MGET]],
  ['upstream-eval-p16', 4, repeat(16, EVAL)],
];

const OTHER_SUBJECTS: readonly SubjectName[] = ['eight-shards', 'upstream'];

/** The workloads of a subject share one process, in this order. */
export const GUARD_WORKLOADS: readonly GuardWorkload[] = ENTRIES.map(
  ([name, clients, pipeline]) => ({
    name,
    subject: OTHER_SUBJECTS.find((subject) => name.startsWith(subject)) ?? 'cluster',
    isStandalone: /^(standalone|eight-shards)-/.test(name),
    clients,
    pipeline,
  }),
);
