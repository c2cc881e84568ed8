// Compiles and runs the examples of a library's README in a project that has installed the library.
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { getReplyText } from '@undermoon/resp';
import { findEngine } from './engine.ts';
import { freePort } from './free-port.ts';
import { type RunningProgram, startProgram } from './program.ts';
import { RawClient } from './raw-client.ts';
import { startRedis } from './redis-server.ts';
import { until, within } from './until.ts';

const TIMEOUT_MS = 240_000;

/** A TypeScript code block of a README. */
export interface ReadmeExample {
  /** The package's folder and the block's index, such as `resp-0`. */
  readonly name: string;
  readonly source: string;
}

/** Reads a package's examples. Rejects if it has none. */
export async function readExamples(packageDir: string): Promise<ReadmeExample[]> {
  const file = path.join(packageDir, 'README.md');
  const blocks = [...(await readFile(file, 'utf8')).matchAll(/^```ts\n(.*?)^```$/gms)];
  assert.ok(blocks.length > 0, `${file} has no example`);
  return blocks.map(([, source = ''], index) => ({
    name: `${path.basename(packageDir)}-${index}`,
    source,
  }));
}

/** Compiles examples in `cwd` as a strict application would, which also checks the published type declarations. */
export async function compileExamples(
  cwd: string,
  examples: readonly ReadmeExample[],
): Promise<void> {
  const modules = path.join(import.meta.dirname, '../../../node_modules');
  const compilerOptions = {
    strict: true,
    module: 'nodenext',
    target: 'es2025',
    noUncheckedIndexedAccess: true,
    exactOptionalPropertyTypes: true,
    skipDefaultLibCheck: true,
    types: ['node'],
    typeRoots: [path.join(modules, '@types')],
  };
  for (const { name, source } of examples) await writeFile(path.join(cwd, `${name}.mts`), source);
  await writeFile(
    path.join(cwd, 'tsconfig.json'),
    JSON.stringify({ compilerOptions, include: ['*.mts'] }),
  );
  const file = path.join(modules, 'typescript-native/bin/tsc');
  // Each further checker would evaluate the shared types again.
  await using compiler = startProgram(file, ['--checkers', '1'], { cwd });
  await expectSuccess('tsc', compiler);
}

/**
 * Runs compiled examples against new Redis servers, except that of `machine`, which would install services.
 * @param variables Added to their environment.
 */
export async function runExamples(
  cwd: string,
  examples: readonly ReadmeExample[],
  variables: Readonly<Record<string, string>> = {},
): Promise<void> {
  await using redis = await startRedis();
  await using destination = await startRedis();
  await using client = await RawClient.connect(redis);
  await client.command('SET', 'existing', '1');
  const port = await freePort();
  const env = {
    UNDERMOON_ENGINE: findEngine().path,
    REDIS_ADDRESS: redis.address,
    REDIS_URL: `redis://${redis.address}`,
    REDIS_PORT: `${redis.port}`,
    SOURCE: redis.address,
    DESTINATION: destination.address,
    PORT: `${port}`,
    ...variables,
  };
  for (const { name } of examples) {
    if (name.startsWith('machine-')) continue;
    await using program = startProgram(`${name}.mjs`, [], { cwd, env });
    // This one is a server, and never exits.
    if (name === 'resp-0') {
      await using peer = await until(`${name} listens`, () => RawClient.connect({ port }), {
        timeoutMs: TIMEOUT_MS,
      });
      assert.equal(getReplyText(await peer.command('SET', 'a', '1')), 'OK');
      continue;
    }
    // These print the existing keys, and then run until they are interrupted.
    if (name.startsWith('replication-stream-')) {
      await within(name, program.firstLine, TIMEOUT_MS);
      program.kill('SIGINT');
    }
    await expectSuccess(name, program);
  }
}

async function expectSuccess(name: string, program: RunningProgram): Promise<void> {
  const { code, signal, stdout, stderr } = await within(name, program.ended, TIMEOUT_MS);
  assert.ok(code === 0, `${name} ended with ${code ?? signal}:\n${stdout}${stderr}`);
}
