import { fileURLToPath } from 'node:url';

import { findEngine, startProgram, within } from '@undermoon/testkit';
import { expect, it } from 'vitest';

const PROGRAM = fileURLToPath(new URL('frozen-workload.ts', import.meta.url));

it('reports a command without a reply, and lets the process exit during a slot refresh', async () => {
  await using program = startProgram(PROGRAM, [], { env: { UNDERMOON_ENGINE: findEngine().path } });
  expect(await program.firstLine).toMatch(
    /"firstError":"[GS]ET tour:\d+:\d+: no reply from 127\.0\.0\.1:\d+ within 4 s"/,
  );
  expect(await within('the exit of the program', program.ended, 30_000)).toMatchObject({ code: 0 });
}, 180_000);
