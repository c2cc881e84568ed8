// Checks that need no Prometheus. `pnpm e2e monitoring` runs the rules and the dashboard's queries.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import {
  readDashboardQueries,
  readPage,
  readRules,
  RULE_TESTS_FILE,
} from '../src/monitoring/files.ts';

const rules = readRules();

it('every alert links to its runbook entry, and has a unit test in which it fires', () => {
  const entries = readPage('operations/runbook.md').split(/^### /m).slice(1);
  expect(entries.map((entry) => entry.split('\n')[0])).toEqual(rules.map(({ alert }) => alert));
  for (const entry of entries) expect(entry).toMatch(/^\w+\n\n.+\n\n\*\*Fix:\*\* ./);
  const tests = readFileSync(RULE_TESTS_FILE, 'utf8');
  for (const { alert, annotations } of rules) {
    expect(annotations.runbook_url).toBe(`docs/operations/runbook.md#${alert.toLowerCase()}`);
    expect(tests).toContain(`{alertname="${alert}"}`);
  }
});

it('the rules and the dashboard use only metrics that are defined', () => {
  // The reference is generated from the definitions.
  const reference = readPage('reference/metrics.md');
  const used = [...rules, ...readDashboardQueries()]
    .flatMap(({ expr }) => expr.match(/\b(?:undermoon|process|nodejs)_\w+/g) ?? [])
    .map((name) => name.replace(/_bucket$/, ''));
  expect(used).toContain('undermoon_proxy_request_duration_seconds');
  expect(used.filter((name) => !reference.includes(`\`${name}\``))).toEqual([]);
});
