import { existsSync } from 'node:fs';
import { execFile } from 'node:child_process';
import { cp, readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import path from 'node:path';
import { promisify } from 'node:util';

import {
  compileExamples,
  type InstalledFolder,
  installTarballs,
  readExamples,
  runExamples,
  startRedis,
} from '@undermoon/testkit';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DOCUMENTED, EXAMPLES, folders, names } from './published-packages.ts';

const run = promisify(execFile);
let installed: InstalledFolder;

beforeAll(async () => {
  installed = await installTarballs(folders, [
    path.dirname(createRequire(import.meta.url).resolve('ioredis/package.json')),
  ]);
}, 240_000);

afterAll(() => installed[Symbol.asyncDispose]());

it('examples of all READMEs compile and run with the packed libraries', async () => {
  const { directory } = installed;
  const examples = (
    await Promise.all(
      names
        .map((name) => path.join(DOCUMENTED, 'packages', name))
        .filter((each) => existsSync(each))
        .map(readExamples),
    )
  ).flat();
  await compileExamples(directory, examples);
  // The example of @undermoon/admin scales a running cluster. The tests of @undermoon/local-cluster run it.
  const standalone = examples.filter(({ name }) => !name.startsWith('admin-'));
  await expect(runExamples(directory, standalone)).resolves.toBeUndefined();
}, 240_000);

/** Runs statements in a new process, and lists the installed files that each has loaded. */
async function listLoadedFiles(...statements: string[]): Promise<string[]> {
  const program = `
    import { Session } from 'node:inspector';
    const session = new Session();
    const urls = [];
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url));
    session.post('Debugger.enable');
    const report = () => console.log(urls.splice(0).flatMap((url) => url.split('node_modules').slice(1).slice(-1)).join());
    ${statements.map((statement) => `${statement}; report();`).join('\n')}`;
  const args = ['--input-type=module', '--eval', program];
  return (await run(process.execPath, args, { cwd: installed.directory })).stdout.split('\n');
}

it('the proxy loads the code of a cluster node only when one starts', async () => {
  const [onImport, onListen] = await listLoadedFiles(
    "const { createProxyServer } = await import('@undermoon/proxy-core')",
    '(await createProxyServer({ address: null }).listen()).destroy()',
  );
  for (const part of ['/member-entry', '/migration/dist/index']) {
    expect(onImport).not.toContain(part);
    expect(onListen).toContain(part);
  }
});

it('the broker loads its HTTP libraries when it starts', async () => {
  const [onImport, onStart, afterwards] = await listLoadedFiles(
    "const { createBroker } = await import('@undermoon/broker-core')",
    'const broker = await createBroker().start()',
    'await broker.client.clusterNames(); await broker.close()',
  );
  for (const part of ['/fastify/', '/undici/', '/prom-client/']) {
    expect(onImport).not.toContain(part);
    expect(onStart).toContain(part);
  }
  expect(`${onImport}${onStart}`).not.toMatch(/kubernetes-client|etcd-storage|http-store/);
  // undici itself loads its HTTP parser with the first connection.
  expect(afterwards).toMatch(/^(\/undici\/lib\/llhttp\/[^,]*,?)*$/);
});

// The shared installation already has its dependencies.
it('the example plugins have at most 30 lines and pass their test', async () => {
  const cwd = path.join(installed.directory, 'plugins');
  await cp(path.join(EXAMPLES, 'plugins'), cwd, { recursive: true });
  for (const file of ['read-through.js', 'mirror.js']) {
    const text = await readFile(path.join(cwd, file), 'utf8');
    expect(text.trimEnd().split('\n').length).toBeLessThanOrEqual(30);
  }
  await using redis = await startRedis();
  await using mirror = await startRedis();
  const env = { REDIS_URL: `redis://${redis.address}`, MIRROR_URL: `redis://${mirror.address}` };
  const result = await run(process.execPath, ['plugins.test.js'], { cwd, env }).then(
    () => 'passed',
    (error: { stdout: string; stderr: string }) => error.stdout + error.stderr,
  );
  expect(result).toBe('passed');
}, 240_000);
