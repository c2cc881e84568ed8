// `pnpm e2e monitoring` checks the alert rules with promtool, then runs them and the dashboard's queries in a real
// Prometheus that scrapes a real cluster.
import path from 'node:path';
import { parseArgs } from 'node:util';
import { findPrometheus, parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { RULE_TESTS_FILE, RULES_FILE } from './files.ts';
import { testMonitoring } from './monitoring-test.ts';
import { runPromtool } from './promtool.ts';

const { values } = parseToolArguments('usage: pnpm e2e monitoring [--rules-only]', (args) =>
  parseArgs({ args, options: { 'rules-only': { type: 'boolean' } } }),
);

const prometheus = findPrometheus();
if (prometheus === null) {
  console.info('skipped: Prometheus is not installed (set UNDERMOON_PROMETHEUS to its path)');
  process.exitCode = SKIPPED_EXIT_CODE;
} else {
  const promtool = path.join(path.dirname(prometheus), 'promtool');
  runPromtool(promtool, ['check', 'rules', '--lint-fatal', RULES_FILE]);
  runPromtool(promtool, ['test', 'rules', RULE_TESTS_FILE]);
  console.info('ok: the rules are valid and pass their unit tests');
  if (values['rules-only'] !== true) await testMonitoring({ prometheus, promtool });
}
