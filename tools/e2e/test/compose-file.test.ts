import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { startProgram } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { programFile } from '../src/programs.ts';
import { runTool } from '../src/run-tool.ts';

/** The fields of a Compose file that these tests read. */
interface ComposeFile {
  readonly services: Readonly<Record<string, Service>>;
  readonly volumes: Readonly<Record<string, object | null>>;
}

interface Service {
  readonly command: string | readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
}

const FILE = fileURLToPath(new URL('../../../compose.yaml', import.meta.url));
// Substitute the default value of each variable.
const TEXT = readFileSync(FILE, 'utf8')
  .replaceAll(/\$\{\w+:?-([^}]*)\}/g, '$1')
  .replaceAll('$$', '$');
const { services, volumes } = parse(TEXT, { merge: true }) as ComposeFile;

/** Runs the `credentials` service with its volumes in `root`, and returns the contents of the files by name. */
async function generateCredentials(root: string): Promise<Record<string, string>> {
  const [shell = '', ...args] = services['credentials']?.command ?? [];
  const volumePaths = ['credentials', 'redis-credentials'].map((name) => path.join(root, name));
  for (const volume of volumePaths) mkdirSync(volume, { recursive: true });
  const argv = args.map((arg) => arg.replaceAll(/ \/(?=(redis-)?credentials)/g, ` ${root}/`));
  expect(await runTool(shell, argv, { timeoutMs: 60_000 })).toMatchObject({ code: 0, stderr: '' });
  return Object.fromEntries(
    volumePaths.flatMap((volume) =>
      readdirSync(volume).map((name) => [name, readFileSync(path.join(volume, name), 'utf8')]),
    ),
  );
}

it('generates the credentials once, and every program starts with them beyond loopback', async () => {
  const root = mkdtempSync(path.join(tmpdir(), 'undermoon-compose-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const files = await generateCredentials(root);
  const password = files['redis-password'];
  expect(password).toMatch(/^[0-9a-f]{48}\n$/);
  expect(files['redis.conf']).toBe(`requirepass ${password}masterauth ${password}`);
  expect(new Set(Object.values(files)).size).toBe(5);
  expect(await generateCredentials(root)).toEqual(files);

  // The other services of each kind differ only in their names.
  for (const kind of ['broker', 'coordinator', 'proxy'] as const) {
    const { command, environment = {} } = services[`${kind}-a`] ?? {};
    const [name, ...flags] = String(command)
      .replace(/0\.0\.0\.0:\d+/, '0.0.0.0:0')
      .split(' ');
    expect(name).toBe(`undermoon-${kind}`);
    const env = Object.fromEntries(
      Object.entries(environment).map(([key, value]) => [
        key,
        value.replace(/^\//, `${root}/`).replace(/^0\.0\.0\.0:\d+$/, '0.0.0.0:0'),
      ]),
    );
    const file = programFile(`undermoon-${kind}`);
    const options = { timeoutMs: 60_000, env };
    const check = await runTool(process.execPath, [file, ...flags, '--print-config'], options);
    expect(check).toMatchObject({ code: 0, stderr: '' });
    // There is no etcd here.
    const storage =
      kind === 'broker' ? { UNDERMOON_STORAGE_TYPE: 'memory', UNDERMOON_ETCD_ENDPOINTS: '' } : {};
    await using program = startProgram(file, [...flags, '--json'], {
      cwd: root,
      env: { ...env, ...storage },
    });
    expect(JSON.parse(await program.firstLine)).toMatchObject({ event: 'ready' });
  }
}, 120_000);

it('each proxy publishes the port it announces and is registered with its servers', () => {
  const proxies = Object.entries(services).filter(([name]) => name.startsWith('proxy-'));
  expect(proxies).toHaveLength(3);
  for (const [name, { command, ports }] of proxies) {
    const port = new RegExp(`--announce-address ${name}:(\\d+)$`).exec(String(command))?.[1];
    expect(ports).toEqual([`127.0.0.1:${port}:${port}`]);
    const servers = [1, 2].map((number) => `${name.replace('proxy', 'redis')}${number}`);
    const redis = servers.map((server) => `${server}:6379`).join(',');
    expect(String(services['setup']?.command)).toContain(
      `undermoon proxy add ${name}:${port} --redis ${redis}\n`,
    );
    expect(Object.keys(services)).toEqual(expect.arrayContaining(servers));
  }
});

it('every host has a broker and an etcd member that all their clients know', () => {
  const getVariable = (service: string, name: string): string[] | undefined =>
    services[service]?.environment?.[name]?.split(',');
  for (const host of ['a', 'b', 'c']) {
    const [broker, etcd] = [`broker-${host}`, `etcd-${host}`];
    expect(services[broker]?.command).toContain(`--advertise-address ${broker}:7799`);
    expect(services[etcd]?.command).toContain(`--initial-advertise-peer-urls http://${etcd}:2380`);
    expect(getVariable('setup', 'UNDERMOON_BROKER')).toContain(`http://${broker}:7799`);
    const known = /--broker-address (\S+)/.exec(String(services[`coordinator-${host}`]?.command));
    expect(known?.[1]?.split(',').toSorted()).toEqual(
      ['a', 'b', 'c'].map((one) => `broker-${one}:7799`),
    );
    expect(known?.[1]?.split(',')[0]).toBe(`${broker}:7799`);
    expect(getVariable('broker-a', 'UNDERMOON_ETCD_ENDPOINTS')).toContain(`${etcd}:2379`);
    expect(getVariable('etcd-a', 'ETCD_INITIAL_CLUSTER')).toContain(`${host}=http://${etcd}:2380`);
  }
});

it('every volume is declared, and only those for backup and restore have two writers', () => {
  const used = Object.values(services).flatMap((service) => service.volumes ?? []);
  const names = used
    .filter((volume) => !volume.endsWith(':ro'))
    .map((volume) => volume.replace(/:.*/, ''));
  expect(names.toSorted()).toEqual([...Object.keys(volumes), 'backup', 'scratch'].toSorted());
});

it('keeps the backup when the cluster is deleted, and the admin token from the archiver', () => {
  expect(volumes['backup']).toMatchObject({ external: true });
  expect(services['backup']?.volumes).not.toContainEqual(expect.stringMatching(/^credentials:/));
});

const hasCompose = spawnSync('docker', ['compose', 'version']).status === 0;

it.skipIf(!hasCompose)('is valid for Docker Compose', async () => {
  const argv = ['compose', '--file', FILE, 'config', '--quiet'];
  expect(await runTool('docker', argv, { timeoutMs: 60_000 })).toEqual({
    code: 0,
    stdout: '',
    stderr: '',
  });
});
