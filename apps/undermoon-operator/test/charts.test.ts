import { readFileSync, writeFileSync } from 'node:fs';

import { buildCrd, buildValuesSchema } from '@undermoon/operator-core';
import { expect, it } from 'vitest';

import manifest from '../package.json' with { type: 'json' };

const { version } = manifest;

const chartFile = (path: string): URL => new URL(`../charts/${path}`, import.meta.url);

it.each([
  ['undermoon-operator/crds/undermoon.yaml', buildCrd()],
  ['undermoon-cluster/values.schema.json', buildValuesSchema()],
])('%s is up to date (UPDATE_DOCS=1 writes it)', (path, content) => {
  const text = `${JSON.stringify(content, null, 2)}\n`;
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(chartFile(path), text);
  expect(JSON.parse(readFileSync(chartFile(path), 'utf8'))).toEqual(JSON.parse(text));
});

it.each(['undermoon-operator', 'undermoon-cluster'])(
  'the chart %s has the version of the operator (UPDATE_DOCS=1 writes it)',
  (name) => {
    const file = chartFile(`${name}/Chart.yaml`);
    const found = readFileSync(file, 'utf8');
    const wanted = found.replaceAll(/^(version|appVersion): .*$/gm, `$1: ${version}`);
    if (process.env['UPDATE_DOCS'] === '1') writeFileSync(file, wanted);
    else expect(found).toBe(wanted);
  },
);
