import { readFileSync } from 'node:fs';

import { freeClusterPort } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, it } from 'vitest';

import { Sandbox } from './running-up.ts';

const PORT = await freeClusterPort();
let sandbox: Sandbox;
beforeEach(() => {
  sandbox = new Sandbox(PORT);
});
afterEach(() => sandbox.dispose());

/** Lists the tour's own lines, without their numbers. The other events depend on timing. */
const listSteps = (text: string) => text.replaceAll(/\d+/g, 'N').match(/ tour: .*/g);

it(
  'scales out, kills a host and scales in without client errors',
  { timeout: 300_000 },
  async ({ onTestFailed }) => {
    const tour = sandbox.up('--tour');
    onTestFailed(() => console.error(`stdout:\n${tour.stdout}\nstderr:\n${tour.stderr}`));
    const { code, stdout } = await tour.ended;
    const readme = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8');
    expect(listSteps(stdout)).toEqual(listSteps(readme));
    expect(stdout).toContain(' saw 0 errors and 0 lost writes; ');
    expect(stdout).toContain('Failover in cluster demo');
    expect(stdout).not.toContain('Try:');
    expect(code).toBe(0);
  },
);
