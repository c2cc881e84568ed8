/** The data type of a key, as reported by TYPE. */
export type ValueKind = 'string' | 'list' | 'set' | 'zset' | 'hash' | 'stream' | 'array' | 'module';

/** Instructions for skipping over an encoded value. Some are followed by one operand. */
export const STEP = {
  /** The end of the value. */
  done: 0,
  /** One string in any encoding. */
  string: 1,
  /** One length-encoded integer. */
  length: 2,
  /** A fixed-size field. The operand is its size in bytes. */
  fixed: 3,
  /** Reads a count and repeats the steps up to `again` that often. The operand is the index after the loop. */
  each: 4,
  /** Ends a loop. The operand is the index of its first step. */
  again: 5,
  /** A length-prefixed decimal string, the legacy encoding of sorted set scores. */
  legacyDouble: 6,
  /** Module data: a sequence of typed fields, ended by a terminator. */
  moduleFields: 7,
  /** Like `each`, but the count is followed by the optional insert position of a Redis array. */
  eachInArray: 8,
  /** An element of a Redis array: a type tag, and a string or an 8-byte number. */
  arrayValue: 9,
} as const;

/** Describes one RDB value type. */
export interface RdbType {
  readonly kind: ValueKind;
  /** The RDB version that introduced the type. DUMP payloads declare it, so that older servers accept them. */
  readonly since: number;
  readonly steps: Int32Array;
}

type Shape = keyof typeof STEP | number | readonly Shape[];

/** The first RDB version that only Valkey reads. */
export const VALKEY_VERSION_MIN = 80;

const TIME = 8;
const STREAM_ID = 16;

// In a shape, a nested list is preceded by its repeat count, and a number is a fixed field of that many bytes.
// A nested list that contains an `arrayValue` is preceded by the header of an array instead.
const PAIRS: Shape = ['string', 'string'];
const FIELDS_WITH_TTL: Shape = ['length', 'string', 'string'];

/** The types that Redis and Valkey share, which are those that existed at the time of the fork. */
const COMMON: readonly (readonly [number, ValueKind, number, readonly Shape[]])[] = [
  [0, 'string', 6, ['string']],
  [1, 'list', 6, [['string']]],
  [2, 'set', 6, [['string']]],
  [3, 'zset', 6, [['string', 'legacyDouble']]],
  [4, 'hash', 6, [PAIRS]],
  [5, 'zset', 8, [['string', 8]]],
  [7, 'module', 8, ['length', 'moduleFields']],
  [9, 'hash', 6, ['string']],
  [10, 'list', 6, ['string']],
  [11, 'set', 6, ['string']],
  [12, 'zset', 6, ['string']],
  [13, 'hash', 6, ['string']],
  [14, 'list', 7, [['string']]],
  [15, 'stream', 9, streamShape(1)],
  [16, 'hash', 10, ['string']],
  [17, 'zset', 10, ['string']],
  [18, 'list', 10, [['length', 'string']]],
  [19, 'stream', 10, streamShape(2)],
  [20, 'set', 11, ['string']],
  [21, 'stream', 11, streamShape(3)],
];

const REDIS: typeof COMMON = [
  [22, 'hash', 12, [FIELDS_WITH_TTL]],
  [23, 'hash', 12, ['string']],
  [24, 'hash', 12, [TIME, FIELDS_WITH_TTL]],
  [25, 'hash', 12, [TIME, 'string']],
  [26, 'stream', 13, streamShape(4)],
  [27, 'stream', 14, streamShape(5)],
  [28, 'array', 14, [['length', 'arrayValue']]],
];

const VALKEY: typeof COMMON = [[22, 'hash', 80, [['string', 'string', TIME]]]];

/** Indexed by type byte. From 22 on, Redis and Valkey assign different meanings. */
export const REDIS_TYPES: readonly (RdbType | undefined)[] = buildTypeTable([...COMMON, ...REDIS]);
export const VALKEY_TYPES: readonly (RdbType | undefined)[] = buildTypeTable([
  ...COMMON,
  ...VALKEY,
]);

/**
 * RDB opcodes, which appear in place of a type byte. In Redis, `meta` is module metadata for the next key; in
 * Valkey it describes slots being imported.
 */
export const ITEM = {
  meta: 243,
  slotInfo: 244,
  function: 245,
  moduleAux: 247,
  idle: 248,
  frequency: 249,
  field: 250,
  sizes: 251,
  expiresMs: 252,
  expiresSeconds: 253,
  database: 254,
  end: 255,
} as const;

/** The steps for skipping each opcode's payload, indexed by opcode. */
export const ITEM_STEPS: readonly (Int32Array | undefined)[] = itemSteps();
export const VALKEY_META_STEPS: Int32Array = compileSteps(['string', ['length', 'length']]);

function itemSteps(): (Int32Array | undefined)[] {
  const table: (Int32Array | undefined)[] = [];
  table[ITEM.meta] = compileSteps([[4, 'moduleFields']]);
  table[ITEM.slotInfo] = compileSteps(['length', 'length', 'length']);
  table[ITEM.function] = compileSteps(['string']);
  table[ITEM.moduleAux] = compileSteps(['length', 'moduleFields']);
  table[ITEM.idle] = compileSteps(['length']);
  table[ITEM.frequency] = compileSteps([1]);
  table[ITEM.field] = compileSteps(['string', 'string']);
  table[ITEM.sizes] = compileSteps(['length', 'length']);
  table[ITEM.expiresMs] = compileSteps([8]);
  table[ITEM.expiresSeconds] = compileSteps([4]);
  table[ITEM.database] = compileSteps(['length']);
  return table;
}

function streamShape(version: 1 | 2 | 3 | 4 | 5): readonly Shape[] {
  const counts: Shape[] = Array.from({ length: version === 1 ? 3 : 8 }, () => 'length');
  const seenAndActive = version <= 2 ? TIME : 2 * TIME;
  const consumers: Shape = ['string', seenAndActive, [STREAM_ID]];
  const pending: Shape = [STREAM_ID + TIME, 'length'];
  const lastId: Shape[] = ['length', 'length', ...(version === 1 ? [] : ['length' as const])];
  const nacked: Shape[] = version >= 5 ? [[STREAM_ID]] : [];
  const groups: Shape = ['string', ...lastId, pending, consumers, ...nacked];
  const producers: Shape = ['string', ['string', 'length', 'length']];
  const idempotence: Shape[] = ['length', 'length', producers, 'length', 'length'];
  return [PAIRS, ...counts, groups, ...(version >= 4 ? idempotence : [])];
}

function buildTypeTable(rows: typeof COMMON): (RdbType | undefined)[] {
  const table: (RdbType | undefined)[] = [];
  for (const [type, kind, since, shape] of rows)
    table[type] = { kind, since, steps: compileSteps(shape) };
  return table;
}

function compileSteps(shape: readonly Shape[]): Int32Array {
  const steps: number[] = [];
  append(steps, shape);
  return Int32Array.from([...steps, STEP.done]);
}

function append(steps: number[], shape: readonly Shape[]): void {
  for (const part of shape) {
    if (typeof part === 'number') {
      steps.push(STEP.fixed, part);
    } else if (typeof part === 'string') {
      steps.push(STEP[part]);
    } else {
      const body = steps.push(part.includes('arrayValue') ? STEP.eachInArray : STEP.each, 0);
      append(steps, part);
      steps[body - 1] = steps.push(STEP.again, body);
    }
  }
}
