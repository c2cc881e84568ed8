import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

import { expect, it } from 'vitest';

import { PROBLEM_KINDS, type ProblemKind } from '../src/status/problem-codes.ts';

const PAGE = new URL('../../../docs/reference/problems.md', import.meta.url);
const KINDS = [...PROBLEM_KINDS];

/** Pads the cells as the formatter does. */
function formatTable(group: ProblemKind['group']): string {
  const head = ['Code', 'Severity', 'Check', 'Meaning'];
  const rows = KINDS.filter(([, kind]) => kind.group === group).map(
    ([code, { severities, check, text }]) => [`\`${code}\``, severities.join(', '), check, text],
  );
  const widths = head.map((_, n) => Math.max(...[head, ...rows].map((row) => row[n]!.length)));
  return [head, widths.map((width) => '-'.repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, n) => cell.padEnd(widths[n]!)).join(' | ')} |`)
    .join('\n');
}

function listCodes(flag: keyof ProblemKind): string {
  return KINDS.flatMap(([code, kind]) => (kind[flag] ? `\`${code}\`` : [])).join(', ');
}

it('docs/reference/problems.md lists the problem codes (UPDATE_DOCS=1 writes them)', () => {
  const sections = {
    rules:
      '`status` exits with code 3 if any problem is critical.\n\n' +
      `For three seconds after a role change, \`up\`, \`top\` and the console show these as \`info\`: ${listCodes('occursInRoleChange')}.`,
    ...Object.fromEntries(KINDS.map(([, { group }]) => [group, formatTable(group)])),
  };
  const page = readFileSync(PAGE, 'utf8');
  let expected = page;
  for (const [name, text] of Object.entries(sections)) {
    const section = new RegExp(
      `(?<=<!-- problems:${name} -->).*(?=<!-- end of problems:${name} -->)`,
      's',
    );
    expect(page).toMatch(section);
    expected = expected.replace(section, () => `\n\n${text}\n\n`);
  }
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(PAGE, expected);
  else expect(page).toBe(expected);
});

it('documents no problem code that is unused', () => {
  const source = ['status', 'doctor']
    .map((name) => new URL(`../src/${name}/`, import.meta.url))
    .flatMap((folder) =>
      readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(
        (file) => new URL(file, folder),
      ),
    )
    .filter(({ pathname }) => /(?<!\.test)\.ts$/.test(pathname))
    .map((file) => readFileSync(file, 'utf8'))
    .join('\n');
  expect([...PROBLEM_KINDS.keys()].filter((code) => !source.includes(`'${code}'`))).toEqual([]);
});
