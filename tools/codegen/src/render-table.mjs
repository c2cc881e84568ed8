// Renders the rows as packages/commands/src/command-table.generated.ts.
import { ACL_CATEGORIES, KEY_FLAGS, readReasons, SERVER_FLAGS } from './read-data.mjs';

const POLICY = { FORWARD: 0, LOCAL: 1, REJECT: 2, DEDICATED: 3, FANOUT: 4 };
const KEY_FINDER = { NONE: 0, FIXED: 1, RANGE: 2, SPECS: 3, SORT: 4, MIGRATE: 5, SUBCOMMAND: 6 };
const BEGIN = { index: 0, keyword: 1, unknown: 2 };
const FIND = { range: 0, keynum: 1, unknown: 2 };
// Our own flags use bits above the 19 flags of Redis.
const OWN_FLAGS = {
  HAS_SUBCOMMANDS: 2 ** 24,
  TRANSACTION: 2 ** 25,
  HAS_CONDITION: 2 ** 26,
  OPTIONAL: 2 ** 27,
};

/** Numeric columns with one entry per command: name, array type, and a function that computes the entry. */
const NUMBER_COLUMNS = [
  ['COMMAND_PARENT', 'Int16Array', (row, { ids }) => ids.get(row.parent) ?? -1],
  ['SUBCOMMAND_COUNT', 'Uint8Array', (row) => row.subcommands.length],
  ['COMMAND_ARITY', 'Int16Array', (row) => row.arity],
  ['COMMAND_FLAGS', 'Uint32Array', flagBits],
  ['COMMAND_ACL', 'Uint32Array', (row) => bits(row.acl, ACL_CATEGORIES)],
  ['COMMAND_POLICY', 'Uint8Array', (row) => POLICY[row.handling.toUpperCase()]],
  ['COMMAND_FAMILY', 'Uint8Array', (row, { families }) => families.indexOf(row.family)],
  ['COMMAND_REASON', 'Int8Array', (row, { reasons }) => reasons.indexOf(row.reason)],
  ['COMMAND_GROUP', 'Uint8Array', (row, { groups }) => groups.indexOf(row.group)],
  ['COMMAND_TIP', 'Uint8Array', (row, { tips }) => tips.indexOf(row.tips.join(' '))],
  ['FIRST_KEY', 'Int8Array', (row) => row.first],
  ['LAST_KEY', 'Int8Array', (row) => row.last],
  ['KEY_STEP', 'Int8Array', (row) => row.step],
  ['COMMAND_KEY_FINDER', 'Uint8Array', selectKeyFinder],
  ['SINGLE_KEY', 'Int8Array', findSingleKey],
];

export function renderTable(rows) {
  const lookups = buildLookups(rows);
  const specs = rows.flatMap((row) => row.specs);
  const parts = [
    HEADER,
    record(
      'COMMAND_ID',
      [...lookups.ids].map(([name, id]) => [constantName(name), id]),
    ),
    record('COMMAND_FLAG', [
      ...SERVER_FLAGS.map((flag, bit) => [constantName(flag), 2 ** bit]),
      ...Object.entries(OWN_FLAGS),
    ]),
    record('POLICY', Object.entries(POLICY)),
    record(
      'FAMILY',
      lookups.families.map((family, index) => [constantName(family), index]),
    ),
    record('KEY_FINDER', Object.entries(KEY_FINDER)),
    strings('SERVER_FLAG_NAMES', SERVER_FLAGS),
    strings('ACL_CATEGORY_NAMES', ACL_CATEGORIES),
    strings('KEY_FLAG_NAMES', KEY_FLAGS),
    strings('KEY_SPEC_KEYWORDS', lookups.keywords),
    strings('REJECTION_REASONS', lookups.reasonTexts),
    strings('COMMAND_GROUPS', lookups.groups),
    strings('COMMAND_TIPS', lookups.tips),
    texts(rows),
  ];
  for (const [name, type, getEntry] of NUMBER_COLUMNS) {
    const entries = rows.map((row) => getEntry(row, lookups));
    parts.push(numbers(name, type, entries));
  }
  const flags = specs.map((spec) => bits(spec.flags, KEY_FLAGS));
  const layout = specs.flatMap((spec) => specNumbers(spec, lookups.keywords));
  parts.push(numbers('KEY_SPEC_OFFSET', 'Uint16Array', specOffsets(rows)));
  parts.push(numbers('KEY_SPEC_FLAGS', 'Uint16Array', flags));
  parts.push(numbers('KEY_SPECS', 'Int8Array', layout));
  return parts.map(addDocComment).join('\n');
}

function buildLookups(rows) {
  const reasons = readReasons();
  return {
    ids: new Map(rows.map((row, id) => [row.name, id])),
    reasons: reasons.map(([key]) => key),
    reasonTexts: reasons.map(([, text]) => text),
    groups: unique(rows.map((row) => row.group)),
    tips: unique(rows.map((row) => row.tips.join(' '))),
    families: unique(rows.map((row) => row.family)),
    keywords: unique(rows.flatMap((row) => row.specs.flatMap(getKeywords))),
  };
}

/** Returns the index of each row's first key spec, plus a final entry that marks the end. */
function specOffsets(rows) {
  const offsets = [0];
  for (const row of rows) offsets.push(offsets.at(-1) + row.specs.length);
  return offsets;
}

const HEADER = `// Generated from tools/codegen/data by \`pnpm codegen\`. Change the data, not this file.
// All lists with one entry per command are indexed by command id; a container's subcommands follow it.
`;

const DOC_COMMENTS = {
  COMMAND_ID: 'Command ids by upper-case name. Subcommands are named CONTAINER_SUBCOMMAND.',
  COMMAND_FLAG:
    'Bit masks for `COMMAND_FLAGS`. `OPTIONAL` marks the data commands that only some supported servers have.',
  FAMILY: 'Values of `COMMAND_FAMILY`. Commands of one family share a handler in the proxy.',
  KEY_FINDER: 'Values of `COMMAND_KEY_FINDER`.',
  ACL_CATEGORY_NAMES: 'ACL category names, in bit order.',
  KEY_FLAG_NAMES: 'Key spec flag names, in bit order.',
  KEY_SPEC_FLAGS: 'The flags of each key spec, as bits of `KEY_FLAG_NAMES`.',
  KEY_SPEC_KEYWORDS: 'Keywords that key specs search for, such as STREAMS.',
  COMMAND_GROUPS: 'Group names, as in COMMAND DOCS.',
  COMMAND_PARENT: "Id of each subcommand's container; -1 for top-level commands.",
  SUBCOMMAND_COUNT: 'Number of subcommands of each command.',
  COMMAND_ARITY: 'Argument count including the command name; -n means at least n.',
  COMMAND_FLAGS: '`COMMAND_FLAG` bits of each command.',
  COMMAND_FAMILY: '`FAMILY` of each command.',
  COMMAND_GROUP: 'Index into `COMMAND_GROUPS` for each command.',
  FIRST_KEY: 'Index of the first key argument; 0 if there is no fixed position.',
  LAST_KEY: 'Index of the last key argument; negative values count from the end.',
  KEY_STEP: 'Distance between consecutive key arguments.',
  COMMAND_KEY_FINDER: '`KEY_FINDER` strategy that locates the keys of each command.',
  KEY_SPEC_OFFSET: "Index of each command's first key spec; one extra entry marks the end.",
  KEY_SPECS: `Seven numbers per key spec:
 * begin (0 index, 1 keyword, 2 unknown), index or where to search from, index into KEY_SPEC_KEYWORDS,
 * find (0 range, 1 number of keys, 2 unknown), then last, step, limit or number index, first key, step.`,
};

function addDocComment(declaration) {
  const comment = DOC_COMMENTS[/^export const (\w+)/.exec(declaration)?.[1]];
  return comment === undefined ? declaration : `/** ${comment} */\n${declaration}`;
}

function constantName(name) {
  return name.toUpperCase().replaceAll(/[^A-Z]/g, '_');
}

function flagBits(row) {
  let value = bits(row.flags, SERVER_FLAGS);
  if (row.subcommands.length > 0) value += OWN_FLAGS.HAS_SUBCOMMANDS;
  if (row.acl.includes('transaction')) value += OWN_FLAGS.TRANSACTION;
  if (row.condition !== '' || row.dedicatedWhen !== '') value += OWN_FLAGS.HAS_CONDITION;
  if (row.isOptional) value += OWN_FLAGS.OPTIONAL;
  return value;
}

function selectKeyFinder(row) {
  if (row.subcommands.some((sub) => sub.specs.length > 0)) return KEY_FINDER.SUBCOMMAND;
  if (row.name === 'sort') return KEY_FINDER.SORT;
  if (row.name === 'migrate') return KEY_FINDER.MIGRATE;
  if (row.specs.length === 0) return KEY_FINDER.NONE;
  // SORT_RO can also read keys through patterns, but those are rejected, so its only key is the first argument.
  if (row.flags.includes('movablekeys') && row.name !== 'sort_ro') return KEY_FINDER.SPECS;
  return row.first === row.last && row.condition === '' ? KEY_FINDER.FIXED : KEY_FINDER.RANGE;
}

function findSingleKey(row) {
  const finder = selectKeyFinder(row);
  if (finder === KEY_FINDER.NONE) return 0;
  return finder === KEY_FINDER.FIXED && row.handling === 'forward' ? row.first : -1;
}

function specNumbers({ begin, find }, keywords) {
  const [first = 0, from = 0] = begin.values;
  const head =
    begin.kind === 'keyword'
      ? [BEGIN.keyword, Number(from), keywords.indexOf(first)]
      : [BEGIN[begin.kind], Number(first), 0];
  const [a = 0, b = 0, c = 0] = find.values;
  return [...head, FIND[find.kind], a, b, c];
}

function getKeywords({ begin }) {
  return begin.kind === 'keyword' ? [begin.values[0]] : [];
}

function bits(names, order) {
  return names.reduce((sum, item) => sum + 2 ** order.indexOf(item), 0);
}

function unique(list) {
  return [...new Set(list)];
}

function record(name, entries) {
  const lines = entries.map(([key, value]) => `  ${key}: ${value},\n`);
  return `export const ${name} = {\n${lines.join('')}} as const;\n`;
}

function strings(name, list) {
  const lines = list.map((text) => `  ${quoted(text)},\n`);
  return `export const ${name}: readonly string[] = [\n${lines.join('')}];\n`;
}

function texts(rows) {
  const lines = rows.map(({ name, summary, since, deprecated }) => {
    const row = deprecated === '' ? [name, summary, since] : [name, summary, since, deprecated];
    return `  [${row.map(quoted).join(', ')}],\n`;
  });
  return `${TEXTS_HEAD}${lines.join('')}];\n${NAMES}`;
}

const TEXTS_HEAD = `/** The COMMAND DOCS fields of each command. */
export const COMMAND_TEXTS: readonly (readonly [
  name: string,
  summary: string,
  since: string,
  deprecatedSince?: string,
])[] = [
`;
const NAMES = `
/** Lower-case name of each command. Subcommands are named container|subcommand. */
export const COMMAND_NAMES: readonly string[] = COMMAND_TEXTS.map(([name]) => name);
`;

function quoted(text) {
  return text.includes("'") ? JSON.stringify(text) : `'${text}'`;
}

function numbers(name, type, list) {
  if (globalThis[type].from(list).some((value, i) => value !== list[i]))
    throw new Error(`${name} overflows ${type}: use a wider type`);
  let lines = '';
  let line = '';
  for (const value of list) {
    const item = `${line === '' ? '  ' : ' '}${value},`;
    if (line.length + item.length > 100) {
      lines += `${line}\n`;
      line = `  ${value},`;
    } else line += item;
  }
  return `export const ${name}: ${type} = new ${type}([\n${lines}${line}\n]);\n`;
}
