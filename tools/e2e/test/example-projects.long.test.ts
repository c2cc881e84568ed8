import { execFile } from 'node:child_process';
import { cp, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import {
  type InstalledFolder,
  installTarballs,
  installWithNpm,
  startRedis,
} from '@undermoon/testkit';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { EXAMPLES, folders, readManifest } from './published-packages.ts';

const run = promisify(execFile);
const projects = (await readdir(EXAMPLES, { withFileTypes: true }))
  .filter((entry) => entry.isDirectory() && entry.name !== 'plugins')
  .map((entry) => entry.name);
let installed: InstalledFolder;

beforeAll(async () => {
  installed = await installTarballs(folders);
}, 240_000);

afterAll(() => installed[Symbol.asyncDispose]());

it.each(projects)(
  'the example project %s installs and passes its test',
  async (name) => {
    // Outside the shared installation, so that an undeclared dependency is not found there.
    const cwd = await mkdtemp(path.join(tmpdir(), 'undermoon-example-'));
    onTestFinished(() => rm(cwd, { recursive: true, force: true }));
    await cp(path.join(EXAMPLES, name), cwd, { recursive: true });
    await useTarballs(cwd);
    await installWithNpm(cwd);

    await using redis = await startRedis();
    const inherited = Object.entries(process.env).filter(([key]) => !key.startsWith('VITEST'));
    const env = { ...Object.fromEntries(inherited), REDIS_URL: `redis://${redis.address}` };
    const result = await run('npm', ['test'], { cwd, env }).then(
      () => 'passed',
      (error: { stdout: string; stderr: string }) => error.stdout + error.stderr,
    );
    expect(result).toBe('passed');
  },
  240_000,
);

/** Points a project's direct and transitive dependencies on undermoon packages at the tarballs. */
async function useTarballs(project: string): Promise<void> {
  const manifest = await readManifest(project);
  const dependencies = { ...manifest.dependencies, ...manifest.devDependencies };
  const overrides: Record<string, string> = {};
  for (const { name, version } of await Promise.all(folders.map(readManifest))) {
    const file = `${name.replace('@', '').replace('/', '-')}-${version}.tgz`;
    overrides[name] = `file:${path.join(installed.directory, file)}`;
    if (name in dependencies) dependencies[name] = overrides[name];
  }
  const changed = { ...manifest, dependencies, devDependencies: {}, overrides };
  await writeFile(path.join(project, 'package.json'), JSON.stringify(changed));
}
