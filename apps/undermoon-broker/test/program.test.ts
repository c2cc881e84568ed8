import { mkdtemp, readFile, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

import { ProgramGroup, takePort } from '@undermoon/testkit';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));

let programs: ProgramGroup;
let directory = '';
beforeEach(async () => {
  directory = await realpath(await mkdtemp(path.join(tmpdir(), 'undermoon-broker-')));
  programs = new ProgramGroup(CLI, directory);
});
afterEach(async () => {
  await programs.end();
  await rm(directory, { recursive: true });
});

const urlOf = (readyLine: string): string => `http://${readyLine.split(' ').at(-1)}/api/v3`;

async function addProxy(url: string, address: string): Promise<number> {
  const host = address.split(':')[0];
  const nodes = [`${host}:7001`, `${host}:7002`];
  const response = await fetch(`${url}/proxies/meta`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ proxy_address: address, nodes }),
  });
  return response.status;
}

async function proxiesOf(url: string): Promise<unknown> {
  const response = await fetch(`${url}/proxies/addresses`);
  return response.json();
}

describe('undermoon-broker', () => {
  it('serves requests once ready, and exits with code 0 on SIGTERM', async () => {
    const program = programs.start(['--address', '127.0.0.1:0']);
    const line = await program.firstLine;
    expect(line).toMatch(/^undermoon-broker listening on 127\.0\.0\.1:\d+$/);
    expect((await fetch(`${urlOf(line)}/version`)).status).toBe(200);
    program.kill('SIGTERM');
    const { code, stdout } = await program.ended;
    expect(code).toBe(0);
    expect(stdout).toContain(
      ` cluster create demo --shards 2 --broker ${new URL(urlOf(line)).host}\n`,
    );
    expect(stdout).toContain(`stores its metadata in ${path.join(directory, 'metadata')};`);
  });

  it('says what to do if the metadata file is in use or cannot be created', async () => {
    await programs.start(['--address=127.0.0.1:0']).firstLine;
    for (const [file, advice] of [
      ['metadata', 'give this broker another meta_filename'],
      ['/dev/null/metadata', 'set meta_filename to a file in a directory that it can write to'],
    ]) {
      const { code, stderr } = await programs.start([
        '--address=127.0.0.1:0',
        `--meta-filename=${file}`,
      ]).ended;
      expect(code).toBe(1);
      expect(stderr).toContain(advice);
    }
  });

  it.each([
    ['# no storage_type', {}],
    ['storage_type = "memory"', { UNDERMOON_AUTO_UPDATE_META_FILE: '1' }],
  ])('keeps its metadata in the file with %s %o', async (toml, env) => {
    const file = path.join(directory, 'broker.toml');
    const meta = path.join(directory, 'metadata');
    await writeFile(file, `address = "127.0.0.1:0"\nmeta_filename = "${meta}"\n${toml}\n`);
    const first = programs.start([file], env);
    const url = urlOf(await first.firstLine);
    expect(await addProxy(url, '10.0.0.1:5299')).toBe(200);
    first.kill('SIGKILL');
    await first.ended;
    expect(await readFile(meta, 'utf8')).toContain('10.0.0.1:5299');

    const second = programs.start([file], env);
    expect(await proxiesOf(urlOf(await second.firstLine))).toEqual({
      addresses: ['10.0.0.1:5299'],
    });
  });

  it.each([
    ['storage_type is "etcd", but etcd_endpoints is empty', ['--storage-type=etcd']],
    ['--token is not accepted, because other users can read command lines', ['--token=a']],
    ['refusing to listen on 0.0.0.0 without a token', ['--address=0.0.0.0:0']],
    ['etcd_endpoints has no effect unless storage_type is "etcd"', ['--etcd-endpoints=a:1']],
    [
      'replica_addresses has no effect',
      ['--storage-type=etcd', '--etcd-endpoints=a:1', '--replica-addresses=b:1'],
    ],
    [
      'advertise_address is required',
      ['--storage-type=etcd', '--etcd-endpoints=a:1', '--address=0.0.0.0:0'],
    ],
    [
      'auto_update_meta_file has no effect',
      ['--storage-type=etcd', '--etcd-endpoints=a:1', '--auto-update-meta-file'],
    ],
    [
      'etcd_password has no effect without etcd_username',
      ['--storage-type=etcd', '--etcd-endpoints=a:1', '--etcd-password=x'],
    ],
  ])('rejects contradictory settings: %s', async (text, argv) => {
    const { code, stderr } = await programs.start(argv).ended;
    expect(code).toBe(2);
    expect(stderr).toContain(`undermoon-broker: ${text}`);
  });

  it('reports an unreachable etcd and exits with code 1', async () => {
    const { code, stderr } = await programs.start([
      '--address=127.0.0.1:0',
      '--storage-type=etcd',
      '--etcd-endpoints=127.0.0.1:1',
      '--storage-start-timeout-ms=1',
    ]).ended;
    expect(code).toBe(1);
    expect(stderr).toContain('no response from any etcd endpoint (http://127.0.0.1:1)');
  });

  it('reports a corrupt metadata file, leaves it unchanged and exits with code 1', async () => {
    const meta = path.join(directory, 'metadata');
    await writeFile(meta, '{"version": "mem-broker-0.2", "glob');
    const argv = ['--address=127.0.0.1:0', '--storage-type=file', `--meta-filename=${meta}`];
    const { code, stdout, stderr } = await programs.start(argv).ended;
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toContain(meta);
    expect(await readFile(meta, 'utf8')).toBe('{"version": "mem-broker-0.2", "glob');
  });

  it('exits with code 0 when stdin closes with --exit-with-parent', async () => {
    const program = programs.start(['--address', '127.0.0.1:0', '--exit-with-parent', '--json']);
    expect(JSON.parse(await program.firstLine)).toMatchObject({ event: 'ready', pid: program.pid });
    program.endInput();
    expect((await program.ended).code).toBe(0);
  });

  it('records problems in the timeline without the console', async () => {
    const program = programs.start(['--address=127.0.0.1:0', '--console=false']);
    const url = urlOf(await program.firstLine);
    const get = async (route: string): Promise<unknown> => (await fetch(`${url}/${route}`)).json();
    expect((await fetch(new URL('/api/session', url))).status).toBe(404);
    // Nothing listens on these ports.
    for (const host of [1, 2]) expect(await addProxy(url, `127.0.0.${host}:1`)).toBe(200);
    const created = await fetch(`${url}/clusters/meta/demo`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ node_number: 4 }),
    });
    expect(created.status).toBe(200);
    const problem = { code: 'PROXY_UNREACHABLE' };
    const effect = { code: 'SHARD_UNAVAILABLE', failures: [{ seen_by: 'the broker' }] };
    await expect
      .poll(() => get('problems'))
      .toMatchObject({ problems: [effect, effect, problem, problem] });
    const started = { kind: 'problem-started', problem };
    const listEvents = async (): Promise<unknown> => {
      const { events } = (await get('events?cluster=demo')) as {
        events: { problem?: { code: string } }[];
      };
      return events.filter((event) => event.problem?.code !== effect.code);
    };
    await expect.poll(listEvents).toMatchObject([{ kind: 'cluster-created' }, started, started]);
    const metrics = await (await fetch(new URL('/metrics', url))).text();
    expect(metrics).toContain('undermoon_broker_failure_margin{component="replica"} 0');
    expect(metrics).toContain(
      'undermoon_broker_shard_available{cluster="demo",shard="1",access="writes"} 0',
    );
    program.kill('SIGTERM');
    expect((await program.ended).code).toBe(0);
  });

  it('reports an address in use and exits with code 1', async () => {
    await using taken = await takePort();
    const address = `127.0.0.1:${taken.port}`;
    const { code, stdout, stderr } = await programs.start(['--address', address]).ended;
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toContain(
      `undermoon-broker: cannot listen on ${address}: address already in use\n`,
    );
  });

  it('rejects an unknown storage type', async () => {
    const { code, stderr } = await programs.start([], { UNDERMOON_STORAGE_TYPE: 'tape' }).ended;
    expect(code).toBe(2);
    expect(stderr).toBe(
      'undermoon-broker: invalid field storage_type (UNDERMOON_STORAGE_TYPE): ' +
        'expected one of memory, file, http, etcd, kubernetes, got "tape"\n',
    );
  });

  it('never prints the storage password, including the default', async () => {
    const { stdout } = await programs.start(['--print-config']).ended;
    expect(stdout).toContain('storage_password = "********" # default\n');
    const help = await programs.start(['--help-all']).ended;
    expect(stdout + help.stdout).not.toContain('my_storage_password');
  });
});
