// Keeps docs/reference/configuration.md in sync with CONFIG GET.
import { readFileSync, writeFileSync } from 'node:fs';
import { findRedisSettingName, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { type ConfigParameter, portParameters } from '../src/control/config-table.ts';
import { SERVER_PARAMETERS, findWritableName } from '../src/control/server-parameters.ts';
import { resolveOptions } from '../src/options/options.ts';
import { buildConfigSource } from '../src/control/config-command.ts';

const PAGE = new URL('../../../docs/reference/configuration.md', import.meta.url);
const BEGIN = '<!-- CONFIG GET -->';
const END = '<!-- end of CONFIG GET -->';

function parameters(): ConfigParameter[] {
  const address = parseNodeAddress('127.0.0.1:5299')!;
  const nothing = (): void => undefined;
  const own = buildConfigSource(resolveOptions({}), { address, replicaAddress: null }, nothing);
  const all = [...own, ...portParameters(false), ...SERVER_PARAMETERS];
  return all.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

const toSettingName = ({ name }: ConfigParameter): string => name.replaceAll('-', '_');

function describeWrite({ name, write }: ConfigParameter): string {
  if (findRedisSettingName(name) !== null) return 'yes';
  return typeof write === 'string' && findWritableName(name) === null ? 'no' : 'without a broker';
}

/** Whether a parameter only shows the setting of the same name, which the page already describes. */
const isReadOnlySetting = (parameter: ConfigParameter): boolean =>
  parameter.description === null && describeWrite(parameter) === 'no';

function renderReadOnlySettings(): string {
  const names = parameters()
    .filter(isReadOnlySetting)
    .map(({ name }) => `\`${name}\``);
  return `These settings can only be read: ${names.join(', ')}.`;
}

/** Pads columns like the repository's formatter, so that formatting does not change the table. */
function renderTable(): string {
  const described = parameters().filter((parameter) => !isReadOnlySetting(parameter));
  const rows = described.map((parameter) => [
    `\`${parameter.name}\``,
    parameter.description ?? `The setting \`${toSettingName(parameter)}\`.`,
    describeWrite(parameter),
  ]);
  const header = ['Name', 'Value', 'Changed by `CONFIG SET`'];
  const widths = header.map((title, i) =>
    Math.max(title.length, ...rows.map((row) => row[i]?.length ?? 0)),
  );
  const line = (cells: readonly string[]): string =>
    `| ${widths.map((width, i) => (cells[i] ?? '').padEnd(width)).join(' | ')} |`;
  const rule = widths.map((width) => '-'.repeat(width));
  return [header, rule, ...rows].map(line).join('\n');
}

test('lists the parameters in docs/reference/configuration.md (UPDATE_DOCS=1 regenerates it)', () => {
  const page = readFileSync(PAGE, 'utf8');
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)];
  expect(from).toBeGreaterThan(0);
  const head = page.slice(0, from + BEGIN.length);
  const expected = `${head}\n\n${renderTable()}\n\n${renderReadOnlySettings()}\n\n${page.slice(to)}`;
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(PAGE, expected);
  else expect(page).toBe(expected);
});

test('lists each parameter once, with its own description or that of its setting', () => {
  const page = readFileSync(PAGE, 'utf8');
  const names = parameters().map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  const unknown = parameters().filter((parameter) => {
    return parameter.description === null && !page.includes(`\n| \`${toSettingName(parameter)}\` `);
  });
  expect(unknown.map(({ name }) => name)).toEqual([]);
  expect(names.filter((name) => /pass|username/.test(name))).toEqual([]);
});
