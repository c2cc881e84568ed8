import { groupBy } from '@undermoon/runtime';
import { describeType } from './coerce.ts';
import { getAllSettings } from './common-settings.ts';
import type { Program, SettingDefinition } from './definition.ts';
import { toVariableName } from './environment.ts';
import { formatDefault } from './help.ts';

/**
 * Renders a program's settings as Markdown, with one table per group.
 * @param precedingText The page so far. A table that it already has is replaced by a link.
 */
export function settingsTable(program: Program, precedingText = ''): string {
  const earlier = [...precedingText.matchAll(/^### (.+)\n\n(\|.*(?:\n\|.*)*)/gm)];
  const groups = groupBy(getAllSettings(program), ([, { group }]) => group);
  const parts = [...groups].map(([group, settings]) => {
    const rows = settings.map(([key, definition]) => formatRow(key, definition));
    const table = formatMarkdownTable([HEADER, ...rows]);
    const title = earlier.find((section) => section[2] === table)?.[1];
    const body = title === undefined ? table : `The same as ${formatHeadingLink(title)}.`;
    return `### ${program.name}: ${group}\n\n${body}`;
  });
  return parts.join('\n\n');
}

/**
 * Replaces the text between `<!-- settings:NAME -->` and `<!-- end of settings:NAME -->` with the program's tables.
 * @returns The updated Markdown, or `null` if a marker is missing.
 */
export function replaceSettingsTable(markdown: string, program: Program): string | null {
  const begin = `<!-- settings:${program.name} -->`;
  const end = `<!-- end of settings:${program.name} -->`;
  const from = markdown.indexOf(begin);
  const to = markdown.indexOf(end, from);
  if (from === -1 || to === -1) return null;
  const head = markdown.slice(0, from + begin.length);
  return `${head}\n\n${settingsTable(program, head)}\n\n${markdown.slice(to)}`;
}

function formatHeadingLink(title: string): string {
  return `[${title}](#${title.toLowerCase().replaceAll(/:? /g, '-')})`;
}

const HEADER = ['Key', 'Type', 'Default', 'Description'];

function formatRow(key: string, definition: SettingDefinition): string[] {
  const isLiteral = definition.default !== null && definition.secret !== true;
  const defaultValue = formatDefault(definition);
  const effect = definition.withoutEffect === true ? ' Accepted but ignored.' : '';
  const variable = `\`${toVariableName(key)}\``;
  const advice =
    definition.hasFlag === false
      ? ` Has no flag; set ${variable}.`
      : ` Prefer ${variable} to the flag.`;
  const secret = definition.secret === true ? advice : '';
  return [
    `\`${key}\``,
    describeType(definition).documented,
    isLiteral && defaultValue !== 'none' ? `\`${defaultValue}\`` : defaultValue,
    `${definition.doc}${effect}${secret}`,
  ].map((cell) => cell.replaceAll('|', '\\|'));
}

// Pad the columns the way the formatter does, so that it does not change the generated tables.
function formatMarkdownTable(rows: readonly (readonly string[])[]): string {
  const widths = HEADER.map((_, column) =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0)),
  );
  const lines = rows.map(
    (row) => `| ${widths.map((w, i) => (row[i] ?? '').padEnd(w)).join(' | ')} |`,
  );
  const rule = `| ${widths.map((width) => '-'.repeat(width)).join(' | ')} |`;
  return [...lines.slice(0, 1), rule, ...lines.slice(1)].join('\n');
}
