import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import type { Snapshot, Status } from '@undermoon/admin';
import { readRunFile } from '@undermoon/local-cluster/internal';
import { getReplyText } from '@undermoon/resp';
import {
  createTestTls,
  findOpenssl,
  findProgram,
  findRedisPy,
  freeClusterPort,
  RawClient,
  startRedis,
  until,
} from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { findCaptureBlocker, PacketCapture } from '../src/packet-capture.ts';
import { programFile } from '../src/programs.ts';
import { runTool, UNCACHED_ENV } from '../src/run-tool.ts';
import { type ConnectInfo, UpCommand } from './up-command.ts';

type StatusJson = Pick<Snapshot, 'proxies'> &
  Pick<Status, 'clusters' | 'certificates' | 'problems'>;

const STEP_MS = 120_000;
const VALUE = 'a-value-that-must-stay-private';
const SOURCE_PASSWORD = 'the-password-of-the-source';
const KEYS = Array.from({ length: 100 }, (_, index) => `imported:${index}`);
const SECRET_FILES = ['password', 'control-password', 'redis-password', 'broker-token'];

// Each test builds on the previous ones. They run alone, because next to other clusters this one misses its lease
// renewals and the one-second probes of `status`.
describe.skipIf(findOpenssl() === null)('undermoon up --secure', { timeout: 2 * STEP_MS }, () => {
  const captureBlocker = findCaptureBlocker();
  let capture: PacketCapture | null = null;
  let port: number;
  let up: UpCommand;
  let connect: ConnectInfo;
  let secrets: readonly string[];

  beforeAll(async () => {
    port = await freeClusterPort();
    // The proxies, the control plane and the import source; the Redis servers; the replica ports; the standalone, Sentinel and reader ports; the control ports.
    const ranges = [0, 1000, 1800, 2600, 3000, 3400, 10_000].map(
      (offset) => [port + offset, port + offset + 24] as const,
    );
    if (captureBlocker === null) capture = await PacketCapture.start(ranges);
    up = new UpCommand(port, '--secure', '--shards', '2', '--spare', '2', '--replacement-delay=0');
    connect = (await up.start()).connect!;
    const directory = path.dirname(connect.envFile);
    secrets = SECRET_FILES.map((name) => readFileSync(path.join(directory, name), 'utf8'));
  }, STEP_MS);
  afterAll(() => Promise.all([up.stop(), capture?.stop()]), STEP_MS);

  async function run(file: string, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await runTool(file, args, {
      timeoutMs: STEP_MS,
      cwd: import.meta.dirname,
      env: UNCACHED_ENV,
    });
    if (code !== 0) throw new Error(`exit code ${code}:\n${stdout}${stderr}`);
    return stdout;
  }

  /** Runs the CLI with the printed environment file. `variables` are shell assignments. */
  function undermoon(args: string, variables = ''): Promise<string> {
    const command = `'${process.execPath}' '${programFile('undermoon')}'`;
    return run('sh', '-c', `. '${connect.envFile}'; ${variables} exec ${command} ${args}`);
  }

  async function fetchHealthyStatus(variables = ''): Promise<StatusJson | null> {
    const status = JSON.parse(await undermoon('status --json', variables)) as StatusJson;
    return status.clusters[0]?.isHealthy === true ? status : null;
  }

  /** Runs a printed JavaScript example, and uses its client to write one value and to read the imported ones. */
  async function expectWorkingClient(name: 'ioredis' | 'node-redis'): Promise<void> {
    const program = [
      ...connect.examples[name],
      `await client.set('${name}', '${VALUE}');`,
      `const values = await Promise.all(${JSON.stringify([name, ...KEYS])}.map((key) => client.get(key)));`,
      'console.log(JSON.stringify([...new Set(values)]));',
      'await client.quit();',
    ];
    const output = await run(process.execPath, '--input-type=module', '-e', program.join('\n'));
    expect(JSON.parse(output)).toEqual([VALUE]);
  }

  it('keeps secrets out of command lines, logs and its output, and in private files', () => {
    const directory = path.join(up.cwd, '.undermoon');
    const record = readRunFile(directory);
    const pids = typeof record === 'string' ? [] : record.processes.map(({ pid }) => pid);
    expect(pids.length).toBeGreaterThanOrEqual(15);
    const listFiles = (name: string): string[] =>
      readdirSync(path.join(directory, name)).map((file) => path.join(directory, name, file));
    const commandLines = pids.map((pid) => `/proc/${pid}/cmdline`).filter(existsSync);
    const texts = [...commandLines, ...listFiles('logs')].map((file) => readFileSync(file, 'utf8'));
    const visible = [JSON.stringify(up.ready), ...texts].join('\n');
    expect(new Set(secrets).size).toBe(SECRET_FILES.length);
    expect(secrets.filter((secret) => visible.includes(secret))).toEqual([]);
    const modes = listFiles('credentials').map((file) => statSync(file).mode & 0o777);
    expect(new Set(modes)).toEqual(new Set([0o600]));
  });

  it('does not warn that ACL users can be bypassed', async () => {
    await undermoon('user set demo app on +get');
    expect(await undermoon('status')).not.toContain('bypass');
  });

  it('imports from a TLS source', async () => {
    await using authority = await createTestTls();
    const sourcePort = port + 24;
    const args = await authority.redisArguments(sourcePort);
    await using source = await startRedis({ requirepass: SOURCE_PASSWORD, args });
    // The plaintext port of the source is not captured.
    await using client = await RawClient.connect(source.address);
    await client.command('AUTH', SOURCE_PASSWORD);
    await client.command('MSET', ...KEYS.flatMap((key) => [key, VALUE]));
    const url = `rediss://127.0.0.1:${sourcePort}`;
    const variables = `UNDERMOON_SOURCE_PASSWORD=${SOURCE_PASSWORD} NODE_EXTRA_CA_CERTS='${authority.caFile}'`;
    expect(await undermoon(`import demo ${url} --cut-over`, variables)).toContain('has all writes');
  });

  it.for(['ioredis', 'node-redis'] as const)('%s connects as printed', expectWorkingClient);

  it.skipIf(findProgram('redis-cli') === null)('redis-cli connects as printed', async () => {
    expect(await run('sh', '-c', connect.examples['redis-cli'].join('\n'))).toBe('OK\n');
  });

  it.skipIf(findRedisPy() === null)('redis-py connects as printed', async () => {
    const read = `print(*{client.get(key).decode() for key in ${JSON.stringify(KEYS)}})`;
    const program = [...connect.examples['redis-py'], read].join('\n');
    expect(await run(findRedisPy() ?? '', '-c', program)).toBe(`${VALUE}\n`);
  });

  it('reports status with only a read token, until that is revoked', async () => {
    const token = (await undermoon('token create viewer --role read --ttl 7d')).trim();
    expect(await undermoon('token list')).toMatch(/viewer +read +\(all\) +\S+Z +\S+Z/);
    const viewer = `UNDERMOON_BROKER_TOKEN_FILE= UNDERMOON_CONTROL_PASSWORD_FILE= UNDERMOON_BACKEND_PASSWORD_FILE= UNDERMOON_BROKER_TOKEN=${token}`;
    // Both commands give each server one second to reply, which a busy machine can exceed.
    const poll = { timeout: STEP_MS };
    const fetchSummary = async (): Promise<unknown> => {
      const status = await fetchHealthyStatus(viewer);
      return [new Set(status?.certificates.map(({ kind }) => kind)), status?.problems];
    };
    await expect.poll(fetchSummary, poll).toMatchObject([new Set(['broker', 'proxy']), []]);
    await expect.poll(() => undermoon('status --json', viewer), poll).toContain('criticalHosts');
    await expect(undermoon('cluster rebalance demo --by masters', viewer)).rejects.toThrow(
      '--role operate',
    );
    await undermoon('token revoke viewer');
    await expect(undermoon('status', viewer)).rejects.toThrow('invalid, expired or revoked');
    await expect(undermoon('status', 'UNDERMOON_TLS_CA_FILE=')).rejects.toThrow('--tls-ca-file');
  });

  it('scales out and fails a host over without losing data', async () => {
    onTestFailed(() => console.error(up.formatLogTails()));
    await undermoon('cluster scale demo --shards 4');
    const { proxies } = await until('every replica is in sync', fetchHealthyStatus, {
      timeoutMs: STEP_MS,
    });
    const serving = proxies.filter(({ nodes }) => nodes.some(({ slotCount }) => slotCount > 0));
    expect(serving).toHaveLength(4);

    // The examples start from the first proxy, so kill another one.
    const victim = up.ready.proxies.at(-1)!;
    for (const { pid } of [victim, ...victim.redis]) process.kill(pid, 'SIGKILL');
    // node-redis never finishes connecting if its first slot map has a dead master.
    await using seed = await RawClient.connectTls(
      { port },
      { ca: readFileSync(connect.caFile, 'utf8') },
    );
    await seed.command('AUTH', secrets[0]!.trim());
    const isFailedOver = async (): Promise<boolean> => {
      const nodes = getReplyText(await seed.command('CLUSTER', 'NODES')) ?? '';
      const owners = nodes.split('\n').filter((line) => /connected \d/.test(line));
      return owners.length === 3 && !owners.some((line) => line.includes(victim.address));
    };
    await until('the seed has the new slot map', isFailedOver, { timeoutMs: STEP_MS });
    await until(
      'all keys are served again',
      () => expectWorkingClient('node-redis').then(() => true),
      {
        timeoutMs: STEP_MS,
      },
    );
  });

  it('sends no value, password or command in plaintext', async ({ skip }) => {
    if (capture === null) return skip(captureBlocker ?? '');
    // The control: the proxy rejects this plaintext command, but the capture must show it.
    const marker = 'a-value-sent-without-tls';
    await using client = await RawClient.connect({ port });
    expect(await client.command('SET', 'control', marker)).toMatchObject({
      type: 'error',
      value: expect.stringContaining('TLS') as string,
    });
    const packets = await capture.finish(marker);
    const protocols = ['\r\nUMCTL\r\n', '\r\nPING\r\n', 'REPLCONF', 'HTTP/1.1'];
    const texts = [VALUE, SOURCE_PASSWORD, ...secrets, 'undermoon-smoke-test', ...protocols];
    expect(texts.filter((text) => packets.includes(text))).toEqual([]);
    // The smoke test of `up` alone sends more than this.
    expect(packets.length).toBeGreaterThan(100_000);
  });
});
