import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import type { RawClient } from './raw-client.ts';
import type { SeededRandom } from './seeded-random.ts';

/** A write command, as the server describes it in COMMAND DOCS. */
export interface DocumentedWrite {
  readonly name: string;
  readonly group: string;
  /** Generates a call with random options. It is not always valid. */
  generate(random: SeededRandom, keys: readonly string[], chooseValue?: ValueChooser): string[];
}

/** Returns the value of an argument, given its documented type and name, or `undefined` for the default. */
export type ValueChooser = (type: string, name: string) => string | undefined;

type Fields = ReadonlyMap<string, RespValue>;

/** These need another server, or a payload that cannot be generated. */
const SKIPPED = /^(?:migrate|restore|restore-asking|pfdebug)$/;
const COUNT = /^num-?(?:keys|fields|ids)$/;

/** Lists the write commands of a server that take a key. */
export async function listDocumentedWrites(client: RawClient): Promise<DocumentedWrite[]> {
  const names = await client.command('COMMAND', 'LIST', 'FILTERBY', 'ACLCAT', 'write');
  const included = getReplyItems(names).map(getText);
  // Module commands have no ACL categories.
  return [...toFields(await client.command('COMMAND', 'DOCS'))]
    .flatMap((entry) => [entry, ...toFields(toFields(entry[1]).get('subcommands'))])
    .flatMap(([name, value]) => {
      const docs = toFields(value);
      const group = getText(docs.get('group'));
      const args = getReplyItems(docs.get('arguments')).map(toFields);
      const hasKey = args.some((arg) => getText(arg.get('type')) === 'key');
      if (!hasKey || SKIPPED.test(name) || !(included.includes(name) || group === 'module'))
        return [];
      const generate: DocumentedWrite['generate'] = (random, keys, chooseValue) => [
        ...name.split('|'),
        ...args.flatMap((arg) => generateArgument(arg, random, keys, chooseValue)),
      ];
      return [{ name, group, generate }];
    });
}

function generateArgument(
  arg: Fields,
  random: SeededRandom,
  keys: readonly string[],
  chooseValue?: ValueChooser,
): string[] {
  if (getReplyItems(arg.get('flags')).map(getText).includes('optional') && random.chance(0.7))
    return [];
  const token = arg.has('token') ? [getText(arg.get('token'))] : [];
  const children = getReplyItems(arg.get('arguments')).map(toFields);
  const type = getText(arg.get('type'));
  if (type === 'pure-token') return token;
  if (type === 'key') return [...token, random.pick(keys)];
  const name = getText(arg.get('name'));
  if (children.length === 0)
    return [...token, chooseValue?.(type, name) ?? generateValue(type, name, random)];
  const chosen = type === 'oneof' ? [random.pick(children)] : children;
  return [
    ...token,
    ...chosen.flatMap((child) => generateArgument(child, random, keys, chooseValue)),
  ];
}

function generateValue(type: string, name: string, random: SeededRandom): string {
  if (COUNT.test(name)) return '1';
  // Nothing may expire while the servers are compared.
  if (type === 'unix-time') return `${Date.now() + 1e9}`;
  if (name.endsWith('seconds')) return '100000000';
  if (name === 'group') return 'group';
  // Other weights can produce the score -0, which the encoding of a small sorted set turns into 0.
  if (name === 'weight') return '1';
  if (type === 'integer' || type === 'double') return `${random.int(12) - 2}`;
  const element = `${random.int(200)}`;
  return /^(?:min|max)$/.test(name) ? random.pick([element, `[${element}`]) : element;
}

function toFields(value: RespValue | undefined): Fields {
  const items = getReplyItems(value);
  return new Map(items.flatMap((item, i) => (i % 2 === 0 ? [] : [[getText(items[i - 1]), item]])));
}

function getText(value: RespValue | undefined): string {
  return value === undefined ? '' : (getReplyText(value) ?? '');
}
