// `pnpm e2e linearizability` compares a cluster with a specification. This compares the specification with one server.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';

import { seededRandom, startRedis } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { buildChecker, runChecker } from '../src/linearizability/porcupine.ts';
import { planMixedScenes } from '../src/linearizability/scenes.ts';
import { Workload } from '../src/linearizability/workload.ts';

const OPERATIONS = 1000;

it.for(planMixedScenes(seededRandom(1), 1))(
  'accepts the history of one server in the scene $name, but not with a wrong reply',
  { timeout: 120_000 },
  async ({ families }, { skip }) => {
    const blocker = buildChecker();
    if (blocker !== null) skip(blocker);
    const directory = mkdtempSync(`${tmpdir()}/undermoon-history-`);
    onTestFinished(() => rmSync(directory, { recursive: true }));
    await using server = await startRedis();
    const hosts = [{ getAddress: () => server.address }];
    const workload = new Workload(hosts, seededRandom(1), { hasSingleKeys: false, families });
    await expect.poll(() => workload.groups.history.length).toBeGreaterThan(OPERATIONS);
    await workload.untilServed();
    await workload.stop();
    await workload.readAllKeys();

    const { history } = workload.groups;
    expect(runChecker(history, directory)).toEqual({ illegal: [], undecided: [] });
    const last = history.at(-1)!;
    const wrong = [...history.slice(0, -1), { ...last, reply: '-1 0 0' }];
    expect(runChecker(wrong, directory).illegal).toEqual([last.key]);
  },
);
