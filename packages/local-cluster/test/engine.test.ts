import { chmod, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { findEngine as findTestEngine } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, it } from 'vitest';

import { findEngine } from '../src/engine.ts';

const REAL = findTestEngine().path;
let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'undermoon-engine-'));
});
afterAll(() => rm(directory, { recursive: true }));

/** Creates a directory with fake programs. */
async function folder(name: string, programs: Readonly<Record<string, string>>): Promise<string> {
  const at = await mkdtemp(path.join(directory, name));
  for (const [program, text] of Object.entries(programs)) {
    const file = path.join(at, program);
    await mkdir(path.dirname(file), { recursive: true });
    await writeFile(file, text);
    await chmod(file, 0o755);
  }
  return at;
}

const prints = (text: string): string => `#!/bin/sh\necho '${text}'\n`;

it('uses the given binary, with an argv[0] that selects server mode', async () => {
  const link = path.join(directory, 'redis-check-rdb');
  await symlink(REAL, link);
  const engine = await findEngine(link, {});
  expect(engine).toMatchObject({ file: link, argv0: 'redis-server' });
  expect(engine.version).toMatch(/^(?:Redis|Valkey) \d+\.\d+\.\d+$/);
});

it('prefers a server binary to an RDB checker anywhere in PATH', async () => {
  const checker = await folder('a', { 'redis-check-rdb': prints('Redis server v=7.0.0 x') });
  const server = await folder('b', { 'valkey-server': prints('Valkey server v=8.0.1 sha=0') });
  const search = { PATH: ['', checker, server].join(path.delimiter) };
  expect(await findEngine(undefined, search)).toEqual({
    file: path.join(server, 'valkey-server'),
    argv0: 'valkey-server',
    version: 'Valkey 8.0.1',
  });
  expect(await findEngine(undefined, { PATH: checker })).toMatchObject({
    version: 'Redis 7.0.0',
  });
});

it('skips files that have a server name but are not servers', async () => {
  const wrong = await folder('c', {
    'redis-server': prints('hello'),
    'valkey-server': '#!/bin/sh\nexit 3\n',
    'redis-check-rdb': 'neither a script nor a binary',
  });
  const right = await folder('d', { 'valkey-check-rdb': prints('Valkey server v=7.2.5') });
  const engine = await findEngine(undefined, { PATH: [wrong, right].join(path.delimiter) });
  expect(engine.file).toBe(path.join(right, 'valkey-check-rdb'));
});

it('rejects a given file that is not a server, and names the option', async () => {
  for (const file of [path.join(directory, 'missing'), directory, '/bin/sh']) {
    await expect(findEngine(undefined, { UNDERMOON_ENGINE: file })).rejects.toMatchObject({
      code: 'NO_ENGINE',
      message: `UNDERMOON_ENGINE: ${file} is not a Redis or Valkey server`,
    });
  }
});

it('uses the bundled server only if there is none in PATH', async () => {
  const modules = await folder('f', {
    '@undermoon/valkey-linux-x64/bin/valkey-server': prints('Valkey server v=9.1.0'),
    '@undermoon/valkey-linux-arm64/bin/valkey-server': '#!/no/such/loader\n',
    'redis-check-rdb': prints('Redis server v=7.0.0'),
  });
  const find = (platform: string, PATH = ''): Promise<unknown> =>
    findEngine(undefined, { PATH }, platform, (name) => path.join(modules, name, 'package.json'));
  expect(await find('linux-x64')).toMatchObject({ version: 'Valkey 9.1.0' });
  expect(await find('linux-x64', modules)).toMatchObject({ version: 'Redis 7.0.0' });
  await expect(find('linux-arm64')).rejects.toThrow(/does not run on this system.*glibc/s);
  await expect(find('win32-x64')).rejects.toThrow('WSL');
});

it('prefers the bundled server to one that is too old', async () => {
  const modules = await folder('g', {
    '@undermoon/valkey-linux-x64/bin/valkey-server': prints('Valkey server v=9.1.0'),
    'redis-server': prints('Redis server v=6.2.14'),
  });
  const newer = await folder('h', { 'redis-server': prints('Redis server v=10.0.1') });
  const find = async (platform: string, env: Record<string, string>): Promise<string> =>
    (await findEngine(undefined, env, platform, (name) => path.join(modules, name, 'package.json')))
      .version;
  expect(await find('linux-x64', { PATH: modules })).toBe('Valkey 9.1.0');
  expect(await find('linux-x64', { PATH: modules + path.delimiter + newer })).toBe('Redis 10.0.1');
  expect(await find('linux-s390x', { PATH: modules })).toBe('Redis 6.2.14');
  const UNDERMOON_ENGINE = path.join(modules, 'redis-server');
  expect(await find('linux-x64', { UNDERMOON_ENGINE })).toBe('Redis 6.2.14');
});

it('prints installation instructions if no server is found', async () => {
  const empty = await folder('e', {});
  const failure = findEngine(undefined, { PATH: empty }, 'linux-s390x');
  await expect(failure).rejects.toThrow('@undermoon/valkey-linux-s390x is not installed');
  await expect(failure).rejects.toMatchObject({ code: 'NO_ENGINE' });
  await expect(failure).rejects.toThrow('apt-get install redis-tools');
});
