import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { findProgram } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import { startCluster } from '../src/index.ts';

/** `TINY.COUNT key` is a write that replies with the number of the module's arguments. */
const MODULE = `
static int (*get)(const char *, void *), (*reply)(void *, long long), (*replicate)(void *), count;
static int run(void *context) { replicate(context); return reply(context, count); }
int RedisModule_OnLoad(void **context, void *argv, int argc) {
  void (*describe)(void *, const char *, int, int);
  int (*create)(void *, const char *, void *, const char *, int, int, int);
  get = context[0];
  count = argc;
  get("RedisModule_SetModuleAttribs", &describe);
  get("RedisModule_CreateCommand", &create);
  get("RedisModule_ReplyWithLongLong", &reply);
  get("RedisModule_ReplicateVerbatim", &replicate);
  describe(context, "tiny", 1, 1);
  return create(context, "tiny.count", run, "write", 1, 1, 1);
}`;

async function count(address: string): Promise<unknown> {
  const client = new Redis(address);
  return client.call('TINY.COUNT', 'key').finally(() => client.disconnect());
}

it.runIf(findProgram('cc'))(
  'loads modules on every server, also after a resume',
  { timeout: 90_000 },
  async () => {
    const folder = mkdtempSync(path.join(tmpdir(), 'undermoon modules-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = path.join(folder, 'tiny.so');
    execFileSync('cc', ['-shared', '-fPIC', '-o', file, '-xc', '-'], { input: MODULE });
    const options = { directory: path.join(folder, 'run'), keepData: true, shards: 1, replicas: 0 };
    const modules = [[path.relative('.', file), 'one argument', 'another']];

    await using first = await startCluster({ ...options, modules });
    expect(await count(first.url)).toBe(2);
    expect(await count((await first.addHost()).redis[0].address)).toBe(2);
    await first.stop();

    await expect(startCluster(options)).rejects.toThrow('Its data is intact, but needs');
    await expect(startCluster({ modules: ['absent.so'] })).rejects.toThrow('got "absent.so"');
    await using second = await startCluster({ ...options, modules: [file] });
    expect(await count(second.url)).toBe(0);
  },
);
