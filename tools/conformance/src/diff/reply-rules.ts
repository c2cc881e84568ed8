import { getReplyText, type RespValue, ValueDecoder } from '@undermoon/resp';

const SIMPLE_RULES = [
  /** Byte by byte. */
  'exact',
  /** Ignores element order, which for sets and hashes depends on each server's hash seed. */
  'sorted',
  /** Ignores the order of field-value pairs. */
  'pairs',
  /** Ignores element order in a complete scan. For a partial scan, compares only the types. */
  'scan',
  /** Compares types and sizes, because the elements are random. */
  'shape',
  /** Compares only the type, because the content is specific to the server or the proxy. */
  'type',
  /** Allows timestamps and durations to differ by up to a minute. */
  'time',
  /** Compares DUMP payloads, ignoring element order and the contents of streams, which include timestamps. */
  'dump',
  /** Ignores idle times and timestamps. */
  'idle',
  /** Ignores node IDs and addresses. */
  'ids',
  /** Ignores the server's name, version and modules, and the client ID, in a HELLO reply. */
  'hello',
  /** Accepts any reply. */
  'none',
] as const;

export type SimpleRule = (typeof SIMPLE_RULES)[number];

/** A rule for comparing two replies, or one rule per element of an EXEC reply. */
export type ReplyRule = SimpleRule | { readonly items: readonly ReplyRule[] };

export function isReplyRule(text: string): text is SimpleRule {
  return SIMPLE_RULES.some((rule) => rule === text);
}

const SAME_TIME_SECONDS = 60;
const STREAM_DUMP_TYPES: readonly number[] = [15, 19, 21];
/** DUMP ends with two bytes of version and eight of checksum. */
const DUMP_TAIL_BYTES = 10;

/** Returns `true` if two replies are equivalent under `rule`. Errors must match exactly, except under `none`. */
export function repliesAgree(rule: ReplyRule, ours: Buffer, theirs: Buffer): boolean {
  if (rule === 'none' || ours.equals(theirs)) return true;
  if (rule === 'exact') return false;
  const [a, b] = [decode(ours), decode(theirs)];
  if (a === null || b === null || a.type === 'error' || b.type === 'error') return false;
  return valuesAgree(rule, a, b);
}

function valuesAgree(rule: ReplyRule, a: RespValue, b: RespValue): boolean {
  if (typeof rule === 'object') return itemsAgree(rule.items, a, b);
  switch (rule) {
    case 'none':
      return true;
    case 'exact':
      return serialize(a) === serialize(b);
    case 'type':
      return a.type === b.type;
    case 'shape':
      return describeShape(a) === describeShape(b);
    case 'sorted':
      return serialize(sorted(a)) === serialize(sorted(b));
    case 'pairs':
      return serialize(sorted(inPairs(a))) === serialize(sorted(inPairs(b)));
    case 'scan':
      return scansAgree(a, b);
    case 'time':
      return timesAgree(a, b);
    case 'dump':
      return dumpText(a) === dumpText(b);
    case 'idle':
      return withoutTimes(a) === withoutTimes(b);
    case 'ids':
      return withoutIds(a) === withoutIds(b);
    case 'hello':
      return withoutNumbers(a) === withoutNumbers(b);
  }
}

function itemsAgree(rules: readonly ReplyRule[], a: RespValue, b: RespValue): boolean {
  const [left, right] = [getItems(a), getItems(b)];
  if (a.type !== b.type || left.length !== right.length) return false;
  if (left.length !== rules.length) return serialize(a) === serialize(b);
  return left.every((item, i) => {
    const other = right[i];
    if (other === undefined) return false;
    const isError = item.type === 'error' || other.type === 'error';
    return valuesAgree(isError ? 'exact' : (rules[i] ?? 'exact'), item, other);
  });
}

function decode(frame: Buffer): RespValue | null {
  const decoder = new ValueDecoder();
  decoder.push(frame);
  return decoder.next() ?? null;
}

function getItems(value: RespValue): readonly RespValue[] {
  if ('items' in value) return value.items;
  return value.type === 'map' ? value.entries.flat() : [];
}

/** Serializes a value so that equal strings imply equal values. */
function serialize(value: RespValue): string {
  return JSON.stringify(value, (_key, part: unknown) =>
    typeof part === 'bigint' ? `${part}n` : Object.is(part, -0) ? '-0' : part,
  );
}

function describeShape(value: RespValue): string {
  const items = getItems(value);
  return items.length === 0 ? value.type : `${value.type}(${items.map(describeShape).join()})`;
}

function sorted(value: RespValue): RespValue {
  const byText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);
  if (value.type === 'map') {
    const entries = value.entries.toSorted(([a], [b]) => byText(serialize(a), serialize(b)));
    return { ...value, entries };
  }
  if (!('items' in value)) return value;
  return { ...value, items: value.items.toSorted((a, b) => byText(serialize(a), serialize(b))) };
}

/** RESP2 sends a map as an array of keys and values. */
function inPairs(value: RespValue): RespValue {
  if (!('items' in value)) return value;
  const items: RespValue[] = [];
  for (let i = 0; i < value.items.length; i += 2) {
    items.push({ type: 'array', items: value.items.slice(i, i + 2) });
  }
  return { ...value, items };
}

function scansAgree(a: RespValue, b: RespValue): boolean {
  const isComplete = [a, b].every(
    (value) => serialize(getItems(value)[0] ?? value) === FINAL_CURSOR,
  );
  const [left, right] = [getItems(a)[1], getItems(b)[1]];
  if (!isComplete || left === undefined || right === undefined) {
    return a.type === b.type && left?.type === right?.type;
  }
  // Sorting individual elements instead of pairs is enough to detect a missing or extra one.
  return serialize(sorted(left)) === serialize(sorted(right));
}

const FINAL_CURSOR: string = serialize({ type: 'bulk', value: Buffer.from('0') });

function timesAgree(a: RespValue, b: RespValue): boolean {
  if (a.type !== 'integer' || b.type !== 'integer') return serialize(a) === serialize(b);
  const [left, right] = [Number(a.value), Number(b.value)];
  if (left < 0 || right < 0) return left === right;
  return Math.abs(left - right) <= SAME_TIME_SECONDS * 1000;
}

function dumpText(value: RespValue): string {
  if (value.type !== 'bulk') return serialize(value);
  const [type = 0] = value.value;
  if (STREAM_DUMP_TYPES.includes(type)) return 'stream';
  const body = value.value.subarray(0, -DUMP_TAIL_BYTES);
  return `${type} ${Buffer.from(body.toSorted()).toString('hex')}`;
}

function withoutTimes(value: RespValue): string {
  const text = serialize(value);
  // Entries of the extended XPENDING reply are [id, consumer, idle, count].
  return text
    .replaceAll(/"value":\d{12,}/g, '"value":"time"')
    .replaceAll(IDLE_FIELD, '$1"value":"idle"')
    .replaceAll(PENDING_IDLE, '$1"value":"idle"$2');
}

const BULK = String.raw`\{"type":"bulk","value":\{"type":"Buffer","data":\[[\d,]*\]\}\}`;
const IDLE_NAMES = ['idle', 'inactive']
  .map((name) => String.raw`\[${[...Buffer.from(name)].join(',')}\]`)
  .join('|');
const IDLE_FIELD = new RegExp(
  String.raw`("data":(?:${IDLE_NAMES})\}\}[,\]\[]*\{"type":"integer",)"value":-?\d+`,
  'g',
);
const PENDING_IDLE = new RegExp(
  String.raw`(\{"type":"array","items":\[${BULK},${BULK},\{"type":"integer",)"value":\d+(\},\{"type":"integer","value":\d+\}\])`,
  'g',
);

function withoutIds(value: RespValue): string {
  return mapTexts(value, (text) =>
    text.replaceAll(/[0-9a-f]{40}/g, '<id>').replaceAll(/127\.0\.0\.1:\d+@\d+/g, '<address>'),
  ).replaceAll(/"value":\d{4,5}\b(?=\})/g, (port) => (port === '"value":16383' ? port : '<port>'));
}

function withoutNumbers(value: RespValue): string {
  const fields = getItems(value);
  const modulesAt = fields.findIndex((item) => getReplyText(item) === 'modules');
  const kept =
    modulesAt < 0 ? value : { type: 'array' as const, items: fields.slice(0, modulesAt) };
  const text = mapTexts(kept, (part) =>
    part.replace(/^(?:\d+\.\d+\.\d+|redis|valkey)$/, '<server>'),
  );
  return (
    value.type +
    text.replaceAll(/("value":"id"\},?\]?,?\[?\{"type":"integer","value":)\d+/g, '$1<number>')
  );
}

/** Serializes a value after applying `change` to each of its strings. */
function mapTexts(value: RespValue, change: (text: string) => string): string {
  const convert = (part: RespValue): unknown => {
    if (part.type === 'bulk' || part.type === 'verbatim' || part.type === 'simple') {
      return { type: part.type, value: change(part.value.toString()) };
    }
    if (part.type === 'map')
      return { type: 'map', items: part.entries.map((pair) => pair.map(convert)) };
    return 'items' in part ? { type: part.type, items: part.items.map(convert) } : part;
  };
  return JSON.stringify(convert(value), (_key, part: unknown) =>
    typeof part === 'bigint' ? `${part}n` : part,
  );
}
