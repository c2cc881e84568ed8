import { seededRandom } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { fuzzSessions } from '../src/sessions/fuzz-sessions.ts';
import { printedSeed } from './use-cluster.ts';

it(
  'commands keep their database, user and order through switchovers, scaling and failovers',
  { timeout: 1_800_000 },
  async () => {
    const random = seededRandom(printedSeed('sessions'));
    const events = Number(process.env['E2E_EVENTS'] ?? 3);
    const threads = random.fork('threads').pick([1, 2]);
    await expect(fuzzSessions({ random, events, threads })).resolves.toBeUndefined();
  },
);
