import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import type { MetricDefinition } from '@undermoon/runtime';

const PAGE = new URL('../../../docs/reference/metrics.md', import.meta.url);

/**
 * Asserts that the table between `<!-- metrics:section -->` and `<!-- /metrics -->` in the metrics reference lists
 * these metrics. With `UPDATE_DOCS=1`, writes the table instead.
 */
export function checkMetricsReference(
  section: string,
  definitions: readonly Omit<MetricDefinition<never>, 'read'>[],
): void {
  const page = readFileSync(PAGE, 'utf8');
  const block = new RegExp(`(?<=<!-- metrics:${section} -->\\n)[^]*?(?=<!-- /metrics -->)`);
  assert.match(page, block);
  const rows = definitions.map(({ name, type, labels = [], help }) => {
    assert.equal(
      name.endsWith('_total'),
      type === 'counter',
      `${name}: only counters end in _total`,
    );
    const names = labels.map((label) => `\`${label}\``).join(', ');
    return `| \`${name}\` | ${type} | ${names} | ${help.replaceAll('|', '\\|')} |\n`;
  });
  const head = '| Metric | Type | Labels | Description |\n| --- | --- | --- | --- |\n';
  const expected = page.replace(
    block,
    () => `\n<!-- prettier-ignore -->\n${head}${rows.join('')}\n`,
  );
  if (process.env['UPDATE_DOCS'] !== '1') assert.equal(page, expected, 'run with UPDATE_DOCS=1');
  else if (page !== expected) writeFileSync(PAGE, expected);
}
