// Reads and formats the fields that INFO has collected from the servers. Many replies share one list of them, so each
// list is searched and formatted only once.
import { getOrCreate } from '@undermoon/runtime';
import type { Fields } from './proxy-stats.ts';

const BY_SECTION = new WeakMap<Fields, ReadonlyMap<string, Fields>>();
const TEXTS = new WeakMap<Fields, string>();
const NONE: Fields = [];

/** Returns the fields that are named `section.field`, without that prefix. The section '' has those without any. */
export function getSectionFields(collected: Fields, section: string): Fields {
  return getOrCreate(BY_SECTION, collected, () => groupBySection(collected)).get(section) ?? NONE;
}

export function findField(
  collected: Fields,
  section: string,
  name: string,
): string | number | undefined {
  return getSectionFields(collected, section).find((field) => field[0] === name)?.[1];
}

export function formatFields(fields: Fields): string {
  let lines = '';
  for (const field of fields) lines += `${field[0]}:${field[1]}\r\n`;
  return lines;
}

/**
 * Like `formatFields`, for a list that later replies have too.
 * @param select Chooses and orders the fields. It must be the same for each call with one list.
 */
export function formatShared(fields: Fields, select?: (fields: Fields) => Fields): string {
  // A joined string is flat, whereas the pieces of a concatenated one would be visited again for each reply.
  const format = (): string =>
    (select?.(fields) ?? fields).map(([name, value]) => `${name}:${value}\r\n`).join('');
  return getOrCreate(TEXTS, fields, format);
}

function groupBySection(collected: Fields): ReadonlyMap<string, Fields> {
  const sections = new Map<string, Fields[number][]>();
  let start = '';
  let fields: Fields[number][] = [];
  for (const [name, value] of collected) {
    if (start === '' || !name.startsWith(start)) {
      start = name.slice(0, name.indexOf('.') + 1);
      fields = getOrCreate(sections, start.slice(0, -1), () => []);
    }
    fields.push([name.slice(start.length), value]);
  }
  return sections;
}
