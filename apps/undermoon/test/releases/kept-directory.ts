// Records directories of `undermoon up --keep` with a real build, and checks that this one resumes them whole.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { findEngine, startProgram, type RunningProgram } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { onTestFinished } from 'vitest';

import type { ReadyInfo } from '../../src/up/ready-info.ts';
import { waitForReady } from '../running-up.ts';

const CLI = path.join(import.meta.dirname, '../../src/cli.ts');
const KEY_COUNT = 50;

/** The flags of `up`, and the commands that then change the cluster. */
const SCENARIOS: Readonly<Record<string, { flags: string; commands: readonly string[] }>> = {
  secure: {
    flags: '--secure --cluster shop --shards 1 --spare 0 --durability replicated_strict',
    commands: ['cluster scale shop --shards 2', 'local add', 'token create ci --role read'],
  },
  chunks: { flags: '--nodes 4 --spare 0', commands: [] },
  unsharded: { flags: '--no-sharding --spare 0', commands: [] },
  cache: {
    flags: '--shards 2 --replicas 0 --recreate-lost-shards --failure-timeout 30',
    commands: ['local add', 'cluster create second --shards 1 --replicas 0'],
  },
};

/** What `recording.json` holds, next to the directory in each fixture. */
interface Recording {
  readonly args: readonly string[];
  /** What `describeCluster` returned before the cluster was stopped. */
  readonly state: unknown;
}

/** Lists the fixtures, such as `0.1/secure.tar.gz`. */
export function listFixtures(): string[] {
  return readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.tar.gz'))
    .toSorted();
}

/** Writes the fixtures of the release that `cli` runs into a new `folder`. */
export async function recordFixtures(folder: string, cli: string = CLI): Promise<void> {
  mkdirSync(path.join(import.meta.dirname, folder));
  for (const [name, { flags, commands }] of Object.entries(SCENARIOS)) {
    // A directory keeps its ports. On an address of its own, no other test can have taken them.
    const address = `--host 127.0.109.${listFixtures().length + 1} --port 25001 --broker-port 25799`;
    const args = `up --keep --json ${address} ${flags}`.split(' ');
    await using run = await KeptRun.start(cli, createFolder(), args);
    await run.fill();
    for (const command of commands) await run.runCommand(command);
    const recording: Recording = { args, state: await run.describeCluster() };
    await run.stop();
    writeFileSync(path.join(run.cwd, 'recording.json'), JSON.stringify(recording));
    const file = path.join(import.meta.dirname, folder, `${name}.tar.gz`);
    const content = ['--exclude=*.log', '--exclude=env.sh', '.undermoon', 'recording.json'];
    execFileSync('tar', ['-czf', file, ...content], { cwd: run.cwd });
  }
}

/** Resumes a fixture with the command that wrote it. Returns what it was, and what it is now. */
export async function resume(fixture: string): Promise<Record<'before' | 'after', unknown>> {
  const cwd = createFolder();
  const file = path.join(import.meta.dirname, fixture);
  execFileSync('tar', ['--no-same-owner', '-xzf', file], { cwd });
  const read = (name: string): unknown => JSON.parse(readFileSync(path.join(cwd, name), 'utf8'));
  const { args, state } = read('recording.json') as Recording;
  const kept = read('.undermoon/cluster.json');

  await using run = await KeptRun.start(CLI, cwd, args);
  const { problems } = JSON.parse(await run.runCommand('status --json')) as {
    problems: { code: string }[];
  };
  const dataLosses = problems.filter(({ code }) => code.includes('DATA_LOSS'));
  const after = {
    state: await run.describeCluster(),
    // Its release must still open it after a rollback.
    kept: read('.undermoon/cluster.json'),
    isHealthy: run.info.isHealthy,
    dataLosses,
  };
  await run.stop();
  return { before: { state, kept, isHealthy: true, dataLosses: [] }, after };
}

function createFolder(): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-kept-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return folder;
}

class KeptRun {
  readonly cwd: string;
  readonly info: ReadyInfo;
  readonly #cli: string;
  readonly #up: RunningProgram;

  static async start(cli: string, cwd: string, args: readonly string[]): Promise<KeptRun> {
    const up = startProgram(cli, args, { cwd, env: { UNDERMOON_ENGINE: findEngine().path } });
    onTestFinished(() => up[Symbol.asyncDispose]());
    return new KeptRun(cli, cwd, up, await waitForReady(up));
  }

  constructor(cli: string, cwd: string, up: RunningProgram, info: ReadyInfo) {
    this.#cli = cli;
    this.cwd = cwd;
    this.#up = up;
    this.info = info;
  }

  async runCommand(command: string): Promise<string> {
    const file = path.join(this.cwd, '.undermoon/credentials/env.sh');
    const script = existsSync(file) ? readFileSync(file, 'utf8') : '';
    const variables = [...script.matchAll(/(UNDERMOON_\w+)='?([^'\n]+)/g)];
    const env = Object.fromEntries(variables.map(([, name, value]) => [name!, value!]));
    const end = await startProgram(this.#cli, command.split(' '), { cwd: this.cwd, env }).ended;
    assert.equal(end.code, 0, `${command}: ${end.stderr}`);
    return end.stdout;
  }

  async fill(): Promise<void> {
    await this.runCommand(`cluster config set ${this.info.cluster} hz 20`);
    await this.#withClient(async (client) => {
      for (let index = 0; index < KEY_COUNT; index++) await client.set(`key:${index}`, index);
      await client.hset('hash', 'field', Buffer.from([0, 255]));
      await client.pexpireat('hash', Date.UTC(2200, 0));
      await client.xadd('stream', '1-1', 'field', 'value');
      await client.xgroup('CREATE', 'stream', 'group', '0');
      await client.call(
        'FUNCTION',
        'LOAD',
        "#!lua name=lib\nredis.register_function('f', function() return 7 end)",
      );
      await client.call('ACL', 'SETUSER', 'app', 'on', '>app-password', '~key:*', '+get');
    });
  }

  /** Returns the clusters, hosts, settings, users and data. Fixtures hold the result, so its form must not change. */
  async describeCluster(): Promise<unknown> {
    const { proxies } = JSON.parse(await this.runCommand('status --json')) as {
      proxies: { address: string; cluster: string | null }[];
    };
    const hosts = proxies.map(({ address, cluster }) => `${address} ${cluster}`).toSorted();
    const tokens =
      this.info.connect && (await this.runCommand('token list')).match(/^ci\s+read/m)?.length;
    return this.#withClient(async (client) => ({
      hosts,
      tokens,
      keyCount: await client.dbsize(),
      values: await client.mget(Array.from({ length: KEY_COUNT }, (_, index) => `key:${index}`)),
      field: (await client.hgetBuffer('hash', 'field'))?.toString('hex'),
      expiry: await client.pexpiretime('hash'),
      pending: await client.xpending('stream', 'group'),
      result: await client.call('FCALL', 'f', 1, 'key:1'),
      hz: await client.config('GET', 'hz'),
      login: await client.auth('app', 'app-password'),
    }));
  }

  async stop(): Promise<void> {
    this.#up.kill('SIGINT');
    assert.equal((await this.#up.ended).code, 0);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#up[Symbol.asyncDispose]();
  }

  async #withClient<T>(use: (client: Redis) => Promise<T>): Promise<T> {
    const { connect, proxies } = this.info;
    const client = new Redis(`redis://${proxies[0]!.standaloneAddress}`, {
      ...(connect && {
        password: readFileSync(connect.passwordFile, 'utf8'),
        tls: { ca: readFileSync(connect.caFile!) },
      }),
    });
    return use(client).finally(() => client.disconnect());
  }
}
