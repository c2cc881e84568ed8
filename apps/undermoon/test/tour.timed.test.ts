import { freeClusterPort } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, it } from 'vitest';

import { Sandbox } from './running-up.ts';

const PORT = await freeClusterPort();
let sandbox: Sandbox;
beforeEach(() => {
  sandbox = new Sandbox(PORT);
});
afterEach(() => sandbox.dispose());

it(
  'scales out, kills a host and scales in without client errors',
  { timeout: 300_000 },
  async ({ onTestFailed }) => {
    const tour = sandbox.up('--tour', '--json');
    onTestFailed(() => console.error(`stdout:\n${tour.stdout}\nstderr:\n${tour.stderr}`));
    const { code, stdout } = await tour.ended;
    const events = stdout
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as { readonly event: string; readonly step?: string });
    expect(events.flatMap(({ step }) => step ?? [])).toEqual(['grow', 'lose-host', 'shrink']);
    expect(events.find(({ event }) => event === 'tour-ended')).toMatchObject({
      errors: 0,
      lost: 0,
      firstError: null,
    });
    expect(events.some(({ event }) => event === 'failover')).toBe(true);
    expect(code).toBe(0);
  },
);
