import { readFileSync, writeFileSync } from 'node:fs';
import type { RoundResult } from './round.ts';

const PAGE = new URL('../../../../docs/operations/reliability.md', import.meta.url);

const seconds = (ms: number): string => (ms / 1000).toFixed(1);
const formatCount = (count: number): string => count.toLocaleString('en');

/** Formats the statistics and the result of one round. */
export function describeRound(result: RoundResult): string {
  const { keys, lost, lostBeyondAllowance, lostAges, acknowledged, outageMs, failures } = result;
  const ages =
    lostAges === null
      ? ''
      : ` (acknowledged ${seconds(lostAges[0])} to ${seconds(lostAges[1])} s after a fault)`;
  const parts = [
    `${formatCount(keys.lost)} keys lost`,
    `${formatCount(keys.stale)} stale`,
    `${formatCount(keys.unreadable)} unreadable`,
    `${formatCount(lost)} of ${formatCount(acknowledged)} acknowledged writes lost${ages}, ${formatCount(lostBeyondAllowance)} beyond the allowance`,
    `${formatCount(result.duplicated)} duplicated`,
    `no writes for ${seconds(outageMs)} s`,
  ];
  const outcome = failures.length === 0 ? 'passed' : `FAILED: ${failures.join('; ')}`;
  return `${result.scenario} --seed ${result.seed} (${result.seconds.toFixed(0)} s): ${parts.join(', ')}\n  ${outcome}`;
}

/** Formats a Markdown table with one row per scenario. */
export function summaryTable(results: readonly RoundResult[]): string {
  return alignedTable([HEAD, ...summaryRows(results)]);
}

const HEAD = [
  'fault',
  'rounds passed',
  'keys lost, stale or unreadable',
  'acknowledged writes lost',
  'of these beyond the allowance',
  'seconds without writes, median / longest',
];

function summaryRows(results: readonly RoundResult[]): string[][] {
  const names = [...new Set(results.map(({ scenario }) => scenario))];
  return names.map((name) => {
    const rounds = results.filter(({ scenario }) => scenario === name);
    const sum = (pick: (round: RoundResult) => number): string =>
      formatCount(rounds.reduce((all, round) => all + pick(round), 0));
    const outages = rounds.map(({ outageMs }) => outageMs).toSorted((left, right) => left - right);
    const middle = outages[Math.floor(outages.length / 2)] ?? 0;
    return [
      `\`${name}\``,
      `${rounds.filter(({ failures }) => failures.length === 0).length} of ${rounds.length}`,
      sum(({ keys }) => keys.lost + keys.stale + keys.unreadable),
      `${sum(({ lost }) => lost)} of ${sum(({ acknowledged }) => acknowledged)}`,
      sum(({ lostBeyondAllowance }) => lostBeyondAllowance),
      `${seconds(middle)} / ${seconds(outages.at(-1) ?? 0)}`,
    ];
  });
}

/** Updates the table for this durability in the documentation. Rows of scenarios that did not run are kept. */
export function publish(results: readonly RoundResult[], durability: 'async' | 'replicated'): void {
  const page = readFileSync(PAGE, 'utf8');
  const mark = `chaos ${durability}`;
  const section = new RegExp(`(?<=<!-- ${mark} -->\n)[^]*(?=<!-- end of ${mark} -->)`);
  const before = section.exec(page)?.[0];
  if (before === undefined)
    throw new Error('docs/operations/reliability.md has no markers for the table');
  const rows = new Map<string | undefined, string[]>();
  for (const line of before.split('\n').filter((text) => text.startsWith('| `'))) {
    const cells = line.split('|').slice(1, -1);
    rows.set(
      cells[0]?.trim(),
      cells.map((cell) => cell.trim()),
    );
  }
  for (const row of summaryRows(results)) rows.set(row[0], row);
  const table = alignedTable([HEAD, ...rows.values()]);
  writeFileSync(
    PAGE,
    page.replace(section, () => `\n${table}\n\n`),
  );
}

/** Pads the cells in the same way as the repository's formatter. */
function alignedTable(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0)),
  );
  const lines = rows.map(
    (row) => `| ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(' | ')} |`,
  );
  const rule = `| ${widths.map((width) => '-'.repeat(width)).join(' | ')} |`;
  return [lines[0], rule, ...lines.slice(1)].join('\n');
}
