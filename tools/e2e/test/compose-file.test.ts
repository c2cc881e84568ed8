import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { programFile } from '../src/programs.ts';
import { runTool } from '../src/run-tool.ts';

/** The fields of a Compose file that these tests read. */
interface ComposeFile {
  readonly services: Readonly<Record<string, Service>>;
  readonly volumes: Readonly<Record<string, null>>;
}

interface Service {
  readonly command: string | readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
}

const FILE = fileURLToPath(new URL('../../../compose.yaml', import.meta.url));
// Substitute the default value of each variable.
const TEXT = readFileSync(FILE, 'utf8').replaceAll(/\$\{\w+:?-([^}]*)\}/g, '$1');
const { services, volumes } = parse(TEXT, { merge: true }) as ComposeFile;

// The other services of each kind differ only in their names.
it.each([
  ['broker-a', 'undermoon-broker'],
  ['coordinator-a', 'undermoon-coordinator'],
  ['proxy-a', 'undermoon-proxy'],
] as const)('%s: the program accepts its settings', async (name, program) => {
  const { command, environment } = services[name] ?? {};
  const [arg, ...flags] = String(command).split(' ');
  expect(arg).toBe(program);
  const argv = [programFile(program), ...flags, '--print-config'];
  const env = { PATH: process.env['PATH'], ...environment };
  const { code, stderr } = await runTool(process.execPath, argv, { timeoutMs: 60_000, env });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
});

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
    expect(getVariable('coordinator-a', 'UNDERMOON_BROKER_ADDRESS')).toContain(`${broker}:7799`);
    expect(getVariable('broker-a', 'UNDERMOON_ETCD_ENDPOINTS')).toContain(`${etcd}:2379`);
    expect(getVariable('etcd-a', 'ETCD_INITIAL_CLUSTER')).toContain(`${host}=http://${etcd}:2380`);
  }
});

it('every volume is declared and used by exactly one service', () => {
  const used = Object.values(services).flatMap((service) => service.volumes ?? []);
  const names = used.map((volume) => volume.replace(/:.*/, ''));
  expect(names.toSorted()).toEqual(Object.keys(volumes).toSorted());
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
