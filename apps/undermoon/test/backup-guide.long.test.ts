// Runs the commands of docs/operations/backup.md in order, with the built CLI. Paths, addresses, secrets and times are
// substituted, and the test stands in for the supervisor and cron. restore.test.ts covers the RDB files of redis-cli.
import { execFile } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { createS3Store, listBackups, type ArchiveOptions } from '@undermoon/backup';
import { startCluster, type LocalCluster } from '@undermoon/local-cluster';
import {
  findEngine,
  findProgram,
  findSeaweedFs,
  freeClusterPort,
  startProgram,
  startRedis,
  startS3Server,
  type RunningProgram,
} from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { prepareConnectInfo } from '../src/up/connect-info.ts';
import { Sandbox, until } from './running-up.ts';

const CLI = fileURLToPath(new URL('../dist/cli.js', import.meta.url));
const GUIDE = readFileSync(new URL('../../../docs/operations/backup.md', import.meta.url), 'utf8');
const TIMES_AND_POSITIONS = /\d{4}-\S+Z|\w+-[\da-f]{6}-\w+ */g;
const LOCATION = 's3://backups/demo';
const TIMEOUT_MS = 600_000;

/** The terminal of someone who follows a part of the guide. */
class Reader {
  readonly directory: string;
  /** The code blocks that have not been used yet. */
  readonly blocks: string[];
  /** The lines that have set variables. */
  readonly #exports: string[] = [];
  readonly #env: NodeJS.ProcessEnv;

  constructor({ directory }: Sandbox, from: string, to: string, env: NodeJS.ProcessEnv = {}) {
    this.directory = directory;
    const text = GUIDE.slice(GUIDE.indexOf(`\n## ${from}`), GUIDE.indexOf(`\n## ${to}`)).replaceAll(
      '/etc/undermoon',
      directory,
    );
    this.blocks = [...text.matchAll(/^```\w+\n(.*?)\n```$/gms)].map(([, block]) => block!);
    symlinkSync(CLI, path.join(directory, 'undermoon'));
    this.#env = { ...env, PATH: `${directory}:${process.env['PATH']}` };
  }

  next(): string {
    return this.blocks.shift()!;
  }

  /** Returns the output, or rejects if a command fails. */
  async run(script = this.next(), exports = this.#exports): Promise<string> {
    const args = ['--norc', '-ec', [...exports, script].join('\n')];
    exports.push(...(script.match(/^ *(?:export|\.) .*/gm) ?? []));
    const { stdout } = await promisify(execFile)('bash', args, {
      cwd: this.directory,
      env: this.#env,
    });
    return stdout;
  }

  logIn(cluster: LocalCluster): Promise<string> {
    const { envFile } = prepareConnectInfo(cluster, cluster.credentialFiles!, 'undermoon');
    cpSync(envFile, path.join(this.directory, 'env.sh'));
    return this.run(`. ./env.sh\nexport UNDERMOON_ENGINE=${cluster.engine.file}`);
  }
}

/** Waits until the archive has all writes so far. */
async function waitForUpload(archive: ArchiveOptions): Promise<void> {
  // The shards of a point are sampled slightly before its time.
  const time = Date.now() + 1000;
  const isArchived = async (): Promise<boolean> =>
    (await listBackups(archive)).periods.some(({ to }) => to > time);
  await vi.waitUntil(isArchived, { interval: 250, timeout: 120_000 });
}

async function createSandbox(): Promise<Sandbox> {
  const sandbox = new Sandbox(await freeClusterPort());
  onTestFinished(() => sandbox.dispose());
  return sandbox;
}

/** Waits for `undermoon up`, and returns the backup commands that it suggests. */
async function readHints(up: RunningProgram): Promise<string> {
  await until('the cluster is ready', () => up.stdout.includes('Press Ctrl-C') || up.stderr !== '');
  expect(up.stderr).toBe('');
  const [, hints = ''] = /that restores it:\n(.*?)\n\n/s.exec(up.stdout)!;
  return hints.replaceAll(/^\S.*/gm, '').replaceAll(/node \S+/g, 'undermoon');
}

it.skipIf(findProgram('redis-cli') === null)(
  'undoes a FLUSHALL with up --backup, and restores that after a second start with --secure',
  { timeout: TIMEOUT_MS },
  async () => {
    const sandbox = await createSandbox();
    const reader = new Reader(sandbox, 'Try it', 'Set up');
    const flags = reader.next().split(' ').slice(2);
    const archive = {
      location: path.join(sandbox.directory, 'backups/1'),
      key: { file: path.join(sandbox.directory, 'backups/backup.key') },
    };
    const first = sandbox.up(...flags);
    expect(await reader.run(await readHints(first))).toMatch(/restorable\nno matching writes/);
    const port = `${sandbox.port + 2600}`;
    let output = '';
    for (const line of reader.next().replaceAll('9601', port).split('\n')) {
      if (line.startsWith('sleep')) await waitForUpload(archive);
      else output = await reader.run(line);
    }
    expect(output.replaceAll(TIMES_AND_POSITIONS, '')).toContain(
      reader.next().replaceAll(TIMES_AND_POSITIONS, ''),
    );
    await reader.run(/undermoon backup restore .*/.exec(output)![0]);
    expect(await reader.run(`redis-cli -p ${port} get greeting`)).toBe('hello\n');
    await waitForUpload(archive);
    first.kill('SIGINT');
    expect(await first.ended).toMatchObject({ code: 0 });

    const second = sandbox.up(...flags, '--secure', '--spare', '0');
    expect(await reader.run(await readHints(second))).toMatch(/backups\/2.*restored 1 key /s);
    expect(reader.blocks).toEqual([]);
    await checkFailures(reader);
  },
);

async function checkFailures(reader: Reader): Promise<void> {
  const expectFailure = (line: string, code: number, text: string, stream = 'stderr') =>
    expect(reader.run(`undermoon ${line}`)).rejects.toMatchObject({
      code,
      [stream]: expect.stringContaining(text) as unknown,
    });
  await expectFailure('up --backup .undermoon/backups', 2, 'every start empties');
  await expectFailure('backup init demo other', 1, 'use --force');
  await expectFailure('backup export backups/1 x.rdb --at 2999-01-01T00:00Z', 1, '--allow-stale');
  const timelines = path.join(reader.directory, 'backups/1/timelines');
  const [name = ''] = readdirSync(timelines);
  truncateSync(path.join(timelines, name), 50);
  await expectFailure('backup verify backups/1', 1, name, 'stdout');
}

/** Runs a callback with clients of databases 0 and 3, logged in as the ACL user. */
async function inDatabases<T>(
  cluster: LocalCluster,
  callback: (client: Redis, db: number) => Promise<T>,
): Promise<T[]> {
  const login = {
    tls: { ca: readFileSync(cluster.credentialFiles!.tls!.caFile) },
    enableReadyCheck: false,
  };
  const url = `rediss://app:app-password@${cluster.proxies[0]!.standaloneAddress}`;
  return Promise.all(
    [0, 3].map((db) => {
      const client = new Redis(`${url}/${db}`, login);
      return callback(client, db).finally(() => client.disconnect());
    }),
  );
}

async function readAll(client: Redis): Promise<Record<string, unknown>> {
  const keys = await client.keys('*');
  const values = await client.mget(keys);
  return Object.fromEntries(keys.map((key, i) => [key, values[i]]));
}

/** Starts the archiver with nothing but its environment file. */
async function setUpArchiver(
  reader: Reader,
  cluster: LocalCluster,
  s3Env: Readonly<Record<string, string>>,
): Promise<RunningProgram> {
  const credentials = path.join(reader.directory, 'credentials');
  mkdirSync(credentials);
  cpSync(cluster.credentialFiles!.redisPassword, `${credentials}/redis-password`);
  cpSync(cluster.credentialFiles!.tls!.caFile, `${credentials}/ca.crt`);
  await reader.run();
  expect(await reader.run(`undermoon backup list ${LOCATION}`)).toContain('nothing to restore yet');
  const env = { ...parseIni(reader.next()), ...s3Env, UNDERMOON_BROKER: cluster.broker.address };
  writeFileSync(
    path.join(reader.directory, 'backup.env'),
    Object.entries(env)
      .map((entry) => entry.join('='))
      .join('\n'),
  );
  const archiver = startProgram(CLI, reader.next().split(' ').slice(1), { env });
  onTestFinished(() => archiver[Symbol.asyncDispose]());
  await archiver.firstLine;
  await until('the first restorable point', () => archiver.stdout.includes('is restorable'));
  expect(await reader.run(`undermoon backup list ${LOCATION}`)).toContain('restorable');
  const list = await reader.run(`undermoon backup list ${LOCATION} --json`);
  expect(JSON.parse(list)).toMatchObject({ cluster: 'demo' });
  return archiver;
}

function parseIni(text: string): Record<string, string> {
  return Object.fromEntries(
    [...text.matchAll(/^(\w+)=(.*)/gm)].map(([, name, value]) => [name!, value!]),
  );
}

async function loadRdbFile(file: string): Promise<unknown[]> {
  await using server = await startRedis({ args: ['--dir', path.dirname(file)] });
  return await Promise.all(
    [0, 3].map((db) => {
      const client = new Redis(`redis://${server.address}/${db}`);
      return readAll(client).finally(() => client.disconnect());
    }),
  );
}

it.skipIf(findSeaweedFs() === null)(
  'backs up a scaled cluster with TLS and users to S3, and recovers it at another size',
  { timeout: TIMEOUT_MS },
  async () => {
    await using s3 = await startS3Server();
    const reader = new Reader(await createSandbox(), 'Set up', 'Use RDB files', s3.env);
    const options = { name: 'demo', secure: true, spareProxies: 2, engine: findEngine().path };
    await using cluster = await startCluster(options);
    await reader.logIn(cluster);
    await reader.run(`echo app-password | undermoon user set demo app on '~*' +@all --password-stdin
    undermoon cluster config set demo maxmemory 200mb --yes`);
    const carts = Array.from({ length: 100 }, (_, i) => `cart:${i}`);
    await inDatabases(cluster, (client, db) =>
      client.mset([...carts, 'order', 'session'].flatMap((key) => [key, `${key} in ${db}`])),
    );
    const archiver = await setUpArchiver(reader, cluster, s3.env);
    const credentials = {
      accessKeyId: s3.env['AWS_ACCESS_KEY_ID']!,
      secretAccessKey: s3.env['AWS_SECRET_ACCESS_KEY']!,
    };
    const archive = {
      location: createS3Store({
        bucket: s3.bucket,
        prefix: 'demo',
        endpoint: s3.endpoint,
        credentials,
      }),
      key: { file: path.join(reader.directory, 'credentials/backup.key') },
    };
    await cluster.scale({ shards: 4 });

    // A login shell would reset PATH.
    const cronJob = reader.next().replace(/.* root bash -lc/, 'bash -c');
    expect(await reader.run(cronJob, [])).toContain('counts as stale at');

    await inDatabases(cluster, (client) => client.set('cart:1', 'after scaling'));
    await waitForUpload(archive);
    await inDatabases(cluster, (client) =>
      Promise.all([client.del('session'), client.set('order', 'new')]),
    );
    const expected = await inDatabases(cluster, readAll);
    await inDatabases(cluster, (client) => client.del(carts));
    await waitForUpload(archive);
    const [, position] = /^FIRST POSITION.*\n(\S+)/m.exec(await reader.run())!;
    expect(reader.next()).toContain('Matches per second');
    const undo = reader.next().replace(/(?<=--before )\S+/, position!);
    expect(await reader.run(undo)).toContain('restored 200 keys');
    expect(await inDatabases(cluster, readAll)).toEqual(expected);

    await waitForUpload(archive);
    expect(await reader.run()).toContain('wrote dump.rdb');
    expect(await loadRdbFile(path.join(reader.directory, 'dump.rdb'))).toEqual(expected);
    expect(await reader.run()).toContain('is intact');

    await reader.run(`cp credentials/backup.key old.key\n${reader.next()}`);
    await waitForUpload(archive);
    const verifyWithOldKey = () =>
      reader.run(`undermoon backup verify ${LOCATION} --key-file old.key 2>&1 || true`);
    await expect.poll(verifyWithOldKey).toMatch(/encrypted with/);
    expect(await reader.run('undermoon status --json')).not.toContain('BACKUP_STALE');

    archiver.kill('SIGKILL');
    await cluster.stop();
    await using replacement = await startCluster({ ...options, shards: 0 });
    await reader.logIn(replacement);
    expect(await reader.run()).toMatch(/maxmemory: \(not set\) -> 200mb.*app: created.*Dry run/s);
    expect(await reader.run()).toContain('changed settings: maxmemory');
    expect(await inDatabases(replacement, readAll)).toEqual(expected);
    await reader.run();
    expect(reader.blocks).toEqual([]);
  },
);
