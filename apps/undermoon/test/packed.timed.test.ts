import { fileURLToPath } from 'node:url';

import { findEngine, freeClusterPort, installPacked, startProgram } from '@undermoon/testkit';
import { expect, it } from 'vitest';

import { filterRunning, listPids, waitForReady } from './running-up.ts';

const folder = (name: string): string => fileURLToPath(new URL(`../../${name}`, import.meta.url));
const PROGRAMS = ['undermoon-proxy', 'undermoon-broker', 'undermoon-coordinator'].map(folder);

it('starts a cluster from packed tarballs', { timeout: 180_000 }, async () => {
  const packed = await installPacked(folder('undermoon'), PROGRAMS);
  try {
    // Catches dependencies that require a newer Node.js than this project supports.
    expect(packed.warnings).not.toContain('EBADENGINE');
    const env = { UNDERMOON_ENGINE: findEngine().path };
    const run = (...argv: string[]) =>
      startProgram(packed.file, argv, { cwd: packed.directory, env });
    const help = await run('--help').ended;
    expect(help).toMatchObject({ code: 0, stderr: '' });
    expect(help.stdout).toMatch(/^undermoon\/\d+\.\d+\.\d+\n/);
    const port = await freeClusterPort();
    const ports = ['--port', `${port}`, '--broker-port', `${port + 20}`];
    const program = run('up', '--shards=1', '--replicas=0', '--spare=0', '--json', ...ports);
    const info = await waitForReady(program);
    expect(filterRunning(listPids(info))).toHaveLength(5);
    program.kill('SIGTERM');
    expect((await program.ended).code).toBe(0);
    expect(filterRunning(listPids(info))).toEqual([]);
  } finally {
    await packed[Symbol.asyncDispose]();
  }
});
