// Reads the alert rules, the dashboard and the guides that describe them.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import { z } from 'zod';

const resolve = (file: string): string =>
  fileURLToPath(new URL(`../../../../${file}`, import.meta.url));

const DIRECTORY = 'apps/undermoon-operator/charts/undermoon-operator/monitoring';
export const RULES_FILE: string = resolve(`${DIRECTORY}/alerts.yaml`);
export const DASHBOARD_FILE: string = resolve(`${DIRECTORY}/dashboard.json`);
/** The input of `promtool test rules`. */
export const RULE_TESTS_FILE: string = resolve('tools/e2e/src/monitoring/alerts.test.yaml');

/** A Prometheus alert rule. */
export interface AlertRule {
  readonly alert: string;
  readonly expr: string;
  readonly for: string;
  readonly annotations: { readonly runbook_url: string };
}

const ruleSchema = z.strictObject({
  alert: z.string(),
  expr: z.string(),
  for: z.string(),
  labels: z.strictObject({ severity: z.enum(['critical', 'warning']) }),
  annotations: z.strictObject({
    summary: z.string(),
    description: z.string(),
    runbook_url: z.string(),
  }),
});

const rulesSchema = z.object({ groups: z.array(z.object({ rules: z.array(ruleSchema) })) });

const dashboardSchema = z.object({
  panels: z.array(
    z.object({ title: z.string(), targets: z.array(z.object({ expr: z.string() })).default([]) }),
  ),
  templating: z.object({
    list: z.array(z.object({ name: z.string(), definition: z.string().optional() })),
  }),
});

/** A PromQL expression of the dashboard, which may contain Grafana variables. */
export interface DashboardQuery {
  /** The title of the panel, or the name of the variable. */
  readonly title: string;
  readonly expr: string;
}

/** Returns all alert rules. Throws if one lacks a duration, a severity or an annotation. */
export function readRules(): AlertRule[] {
  const { groups } = rulesSchema.parse(parse(readFileSync(RULES_FILE, 'utf8')));
  return groups.flatMap(({ rules }) => rules);
}

/** Returns the queries of all panels, and the selectors that fill the variables. */
export function readDashboardQueries(): DashboardQuery[] {
  const json: unknown = JSON.parse(readFileSync(DASHBOARD_FILE, 'utf8'));
  const { panels, templating } = dashboardSchema.parse(json);
  return [
    ...panels.flatMap(({ title, targets }) => targets.map(({ expr }) => ({ title, expr }))),
    ...templating.list.flatMap(({ name, definition }) =>
      definition === undefined
        ? []
        : { title: name, expr: definition.replace(/^label_values\((.+), \w+\)$/, '$1') },
    ),
  ];
}

/** Returns a page of the documentation, such as `operations/monitoring.md`. */
export function readPage(page: string): string {
  return readFileSync(resolve(`docs/${page}`), 'utf8');
}
