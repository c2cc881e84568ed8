import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { deriveRedisSettings, formatRedisConfig } from '@undermoon/cluster-meta';
import { findOpenssl, startProgram } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { readComposeFile } from '../src/compose/compose-file.ts';
import { programFile } from '../src/programs.ts';
import { runTool } from '../src/run-tool.ts';

const FILE = fileURLToPath(new URL('../../../compose.yaml', import.meta.url));
const { services, volumes } = readComposeFile('compose.yaml');

const CREDENTIAL_VOLUMES = ['', 'etcd-', 'proxy-', 'redis-'].map((kind) => `${kind}credentials`);
const hasOpenssl = findOpenssl() !== null;

/** Returns a temporary directory with a subdirectory for each volume of the `credentials` service. */
function createVolumes(): string {
  const root = mkdtempSync(path.join(tmpdir(), 'undermoon-compose-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const volume of CREDENTIAL_VOLUMES) mkdirSync(path.join(root, volume));
  return root;
}

/** Replaces the mount points of a service in `text` with the directories of its volumes. */
function relocate(text: string, service: string, root: string): string {
  const mounts = services[service]?.volumes?.map((volume) => volume.split(':')) ?? [];
  return text.replaceAll(/(?<=^| )\/(?:var\/lib\/)?[\w-]+/g, (target) => {
    const source = mounts.find((mount) => mount[1] === target)?.[0];
    return source === undefined ? target : path.join(root, source);
  });
}

/** Runs the `credentials` service, and returns the contents of its files by `volume/name`. */
async function generateCredentials(root: string): Promise<Record<string, string>> {
  const [shell = '', ...args] = services['credentials']?.command ?? [];
  const cli = `'${process.execPath}' '${programFile('undermoon')}'`;
  const argv = args.map((arg) =>
    relocate(arg, 'credentials', root).replaceAll(/^undermoon/gm, cli),
  );
  const { code, stderr } = await runTool(shell, argv, { timeoutMs: 60_000 });
  if (code !== 0) throw new Error(stderr);
  const files = CREDENTIAL_VOLUMES.flatMap((volume) =>
    readdirSync(path.join(root, volume)).map((name) => `${volume}/${name}`),
  );
  return Object.fromEntries(
    files.map((file) => [file, readFileSync(path.join(root, file), 'utf8')]),
  );
}

/** Returns the services that mount a volume with a copy of a file, without their host suffixes. */
function listReaders(files: Record<string, string>, original: string): string[] {
  const copies = Object.keys(files).filter((file) => files[file]?.includes(files[original] ?? ''));
  const hasCopy = (volume: string): boolean =>
    copies.some((file) => volume.startsWith(`${path.dirname(file)}:`));
  const names = Object.keys(services).filter((name) => services[name]?.volumes?.some(hasCopy));
  return [...new Set(names.map((name) => name.replace(/-[abc]$/, '')))].toSorted();
}

it.skipIf(!hasOpenssl)(
  'keeps existing secrets, and gives the token and etcd key only to the control plane',
  async () => {
    const root = createVolumes();
    const names = ['password', 'control-password', 'redis-password', 'broker-token'];
    const old = Object.fromEntries(names.map((name) => [`credentials/${name}`, `old-${name}\n`]));
    for (const [file, text] of Object.entries(old)) writeFileSync(path.join(root, file), text);
    const files = await generateCredentials(root);
    expect(files).toMatchObject({ ...old, 'proxy-credentials/password': 'old-password\n' });
    expect(await generateCredentials(root)).toEqual(files);

    expect(listReaders(files, 'etcd-credentials/etcd.key')).toEqual([
      'control',
      'credentials',
      'etcd',
    ]);
    expect(listReaders(files, 'credentials/broker-token')).toEqual([
      'backup-init',
      'control',
      'credentials',
      'restore',
      'setup',
    ]);
  },
);

it.skipIf(!hasOpenssl)(
  'generates credentials with which every program starts',
  { timeout: 120_000 },
  async () => {
    const root = createVolumes();
    const files = await generateCredentials(root);
    const password = files['credentials/redis-password'];
    expect(password).toMatch(/^[0-9a-f]{48}\n$/);
    expect(files['redis-credentials/redis.conf']).toMatch(
      new RegExp(
        `^requirepass ${password}masterauth ${password}${formatRedisConfig(deriveRedisSettings())}\n`,
      ),
    );
    expect(new Set(Object.values(files)).size).toBe(8);

    // The other services of each kind differ only in their names.
    for (const [kind, service] of [
      ['broker', 'control-a'],
      ['coordinator', 'control-a'],
      ['proxy', 'proxy-a'],
    ] as const) {
      const { command = [], environment = {} } = services[service] ?? {};
      const adapt = (text: string): string =>
        relocate(text, service, root).replaceAll(/0\.0\.0\.0:\d+/g, '0.0.0.0:0');
      const line = [command].flat().find((one) => one.startsWith(`undermoon-${kind} `)) ?? '';
      const [, ...flags] = adapt(
        line.replace('$BROKER_FLAGS', environment['BROKER_FLAGS'] ?? ''),
      ).split(' ');
      const env = Object.fromEntries(
        Object.entries(environment).map(([key, value]) => [key, adapt(value)]),
      );
      const file = programFile(`undermoon-${kind}`);
      const options = { timeoutMs: 60_000, env };
      const check = await runTool(process.execPath, [file, ...flags, '--print-config'], options);
      expect(check).toMatchObject({ code: 0, stderr: '' });
      // There is no etcd here.
      const local = flags.filter((flag) => !/etcd|^--storage-type$/.test(flag));
      const storage = kind === 'broker' ? ['--storage-type', 'memory'] : [];
      await using program = startProgram(file, [...local, ...storage, '--json'], {
        cwd: root,
        env,
      });
      expect(JSON.parse(await program.firstLine)).toMatchObject({ event: 'ready' });
    }
    expect(readdirSync(path.join(root, 'control-a'))).toContain('audit.log');
  },
);

it('each proxy is registered with its servers', () => {
  const proxies = Object.entries(services).filter(([name]) => name.startsWith('proxy-'));
  expect(proxies).toHaveLength(3);
  for (const [name, { command }] of proxies) {
    const port = new RegExp(`--announce-address ${name}:(\\d+) `).exec(String(command))?.[1];
    const service = name.replace('proxy', 'redis');
    const serverPorts = String(services[service]?.command).match(/(?<=--port )\d+/g) ?? [];
    expect(serverPorts).toEqual(['6379', '6380']);
    expect(services['setup']?.environment?.['PROXIES']?.split(' ')).toContain(`${name}:${port}`);
    const redis = serverPorts.map((one) => `${service}:${one}`).join(',');
    const setup = String(services['setup']?.command).replaceAll(/\$+name/g, name.slice(-1));
    expect(setup).toContain(` --redis ${redis} `);
  }
});

it('every host has a broker and an etcd member that all their clients know', () => {
  const getVariable = (service: string, name: string): string[] | undefined =>
    services[service]?.environment?.[name]?.split(',');
  for (const host of ['a', 'b', 'c']) {
    const [broker, etcd] = [`control-${host}`, `etcd-${host}`];
    expect(String(services[broker]?.command)).toContain(`--advertise-address ${broker}:7799`);
    expect(services[etcd]?.command).toContain(`--initial-advertise-peer-urls https://${etcd}:2380`);
    expect(getVariable('setup', 'UNDERMOON_BROKER')).toContain(`http://${broker}:7799`);
    const known = /--broker-address (\S+)/.exec(String(services[broker]?.command));
    expect(known?.[1]?.split(',').toSorted()).toEqual(
      ['a', 'b', 'c'].map((one) => `control-${one}:7799`),
    );
    expect(known?.[1]?.split(',')[0]).toBe(`${broker}:7799`);
    expect(services[broker]?.environment?.['BROKER_FLAGS']).toContain(`${etcd}:2379`);
    expect(getVariable('etcd-a', 'ETCD_INITIAL_CLUSTER')).toContain(`${host}=https://${etcd}:2380`);
  }
});

it.each([
  ['one of its processes exits', 'exit 3', 3],
  ['it is stopped', 'kill -TERM $PPID; exec sleep 60', 143],
])('a container stops its other processes and waits for them when %s', async (_, event, code) => {
  const [shell = '', ...args] = services['control-a']?.entrypoint ?? [];
  const fifo = path.join(createVolumes(), 'started');
  expect(spawnSync('mkfifo', [fifo]).status).toBe(0);
  const server = `process.on('SIGTERM', () => setTimeout(() => process.exit(console.log('stopped')), 50));
    setInterval(() => {}, 1000); fs.writeFileSync('${fifo}', '')`;
  const commands = [`'${process.execPath}' -e "$SERVER"`, `sh -c 'cat ${fifo}; eval "$EVENT"'`];
  const script = `"$@"; echo "exited with $?"`;
  const env = { PATH: process.env['PATH'] ?? '', SERVER: server, EVENT: event };
  const { stdout } = await runTool('sh', ['-c', script, 'sh', shell, ...args, ...commands], {
    timeoutMs: 60_000,
    env,
  });
  expect(stdout).toBe(`stopped\nexited with ${code}\n`);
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
