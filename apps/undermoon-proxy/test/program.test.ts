import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

import {
  freePort,
  ProgramGroup,
  startProgram,
  startRedis,
  takePort,
  until,
} from '@undermoon/testkit';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));

const programs = new ProgramGroup(CLI);
afterEach(async () => {
  await programs.end();
});

/** Sends one inline command and returns the reply's first bytes. */
async function ask(readyLine: string, command: string): Promise<string> {
  const socket = connect(Number(readyLine.slice(readyLine.lastIndexOf(':') + 1)), '127.0.0.1');
  try {
    socket.write(`${command}\r\n`);
    const received: unknown[] = await once(socket, 'data');
    return String(received[0]);
  } finally {
    socket.destroy();
  }
}

describe('undermoon-proxy', () => {
  it('serves an upstream, and never prints its password', async () => {
    await using redis = await startRedis({ requirepass: 'hunter2' });
    const upstream = `redis://:hunter2@${redis.address}`;
    const program = programs.start([
      '--address',
      '127.0.0.1:0',
      '--upstream',
      upstream,
      '--log-level',
      'debug',
    ]);
    expect(await ask(await program.firstLine, 'INCR a')).toMatch(/^-NOAUTH/);
    expect(await ask(await program.firstLine, 'AUTH hunter2')).toMatch(/^\+OK/);
    program.kill('SIGTERM');
    const { code, stdout, stderr } = await program.ended;
    expect(code).toBe(0);
    expect(stdout + stderr).not.toMatch(/hunter2|coordinator/);
  });

  it('answers probes from its event loop, and is killed by its watchdog once it hangs', async () => {
    await using redis = await startRedis();
    const [ready, metrics] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
    const flags = `--address 127.0.0.1:0 --upstream redis://${redis.address} --ready-address ${ready} --metrics-address ${metrics}`;
    const program = programs.start(flags.split(' '), { UNDERMOON_WATCHDOG_TIMEOUT_MS: '6000' });
    const probe = async (url: string): Promise<boolean> => (await fetch(url)).ok;
    await until('it is ready', () => probe(`http://${ready}/`), { timeoutMs: 30_000 });
    expect(await probe(`http://${metrics}/healthz`)).toBe(true);
    program.kill('SIGSTOP');
    // The kernel accepts the connection, but the only answer is its reset.
    await expect(probe(`http://${ready}/`)).rejects.toThrow('fetch failed');
    const { signal, stderr } = await program.ended;
    expect(signal).toBe('SIGKILL');
    expect(stderr).toContain('the process hangs');
  });

  it('loads plugins from files and from packages in the working directory', async () => {
    await using redis = await startRedis();
    const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-plugins-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const files = {
      'first.mjs': "export default { name: 'a', onCommand: () => ({ rewrite: ['a.b'] }) };",
      'node_modules/second/package.json': '{ "exports": { "import": "./main.mjs" } }',
      'node_modules/second/main.mjs':
        "export default [{ name: 'b', commands: { 'a.b': { arity: 1, run: () => 42 } } }];",
    };
    await mkdir(path.join(folder, 'node_modules/second'), { recursive: true });
    for (const [name, text] of Object.entries(files))
      await writeFile(path.join(folder, name), text);
    const plugins = ['--plugin', './first.mjs', '--plugin', 'second'];
    const args = ['--address', '127.0.0.1:0', '--upstream', `redis://${redis.address}`, ...plugins];
    await using program = startProgram(CLI, args, { cwd: folder });
    expect(await ask(await program.firstLine, 'PING')).toBe(':42\r\n');
  });

  it('takes stock plugins from flags and the environment', async () => {
    await using redis = await startRedis();
    const url = `redis://${redis.address}`;
    const plugins = ['--cache-keys', 'a*', '--audit-log-match', '@write'];
    const args = ['--address', '127.0.0.1:0', '--upstream', url, '--databases', '1', ...plugins];
    await using program = startProgram(CLI, args, { env: { UNDERMOON_AUDIT_LOG_PATH: '-' } });
    expect(await ask(await program.firstLine, 'INCR a')).toBe(':1\r\n');
    program.kill('SIGTERM');
    expect((await program.ended).stdout).toContain('"command":"incr","keys":["a"],"outcome":"ok"');
  });

  it('serves clients once ready, and exits with code 0 on SIGTERM', async () => {
    const program = programs.start(['--address', '127.0.0.1:0', '--log-level', 'info']);
    const line = await program.firstLine;
    expect(line).toMatch(/^undermoon-proxy listening on 127\.0\.0\.1:\d+$/);
    expect(await ask(line, 'PING')).toBe('+PONG\r\n');
    program.kill('SIGTERM');
    const { code, stdout, stderr } = await program.ended;
    expect(code).toBe(0);
    expect(stdout).toContain('has no Redis server yet');
    const levels = stderr
      .trim()
      .split('\n')
      .map((text) => /"level":"(\w+)"/.exec(text)?.[1]);
    expect(new Set(levels)).toEqual(new Set(['info']));
  });

  it('serves clients on the configured number of event loops', async () => {
    const program = programs.start(['--address', '127.0.0.1:0', '--thread-number', '3']);
    const line = await program.firstLine;
    for (let i = 0; i < 4; i++) expect(await ask(line, 'PING')).toBe('+PONG\r\n');
    program.kill('SIGTERM');
    const { code, stdout, stderr } = await program.ended;
    expect({ code, stdout }).toEqual({ code: 0, stdout: `${line}\n` });
    expect(stderr).toContain('"loops":3');
  });

  it('combines file, variables and flags, and announces the address from the file', async () => {
    const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-proxy-'));
    try {
      const file = path.join(directory, 'proxy.toml');
      await writeFile(file, 'address = "127.0.0.1:23009"\npassword = "from file"\n');
      const env = {
        UNDERMOON_PASSWORD: 'from-env',
        UNDERMOON_CONTROL_PASSWORD: 'control-secret',
        UNDERMOON_AUTO_SELECT_CLUSTER: 'true',
      };
      const program = programs.start([file, '--address=127.0.0.1:0', '--json'], env);
      const ready: unknown = JSON.parse(await program.firstLine);
      expect(ready).toMatchObject({ event: 'ready', pid: program.pid });
      const address = /127\.0\.0\.1:\d+/.exec(await program.firstLine)?.[0] ?? '';
      expect(await ask(address, 'SET a 1')).toMatch(/^-NOAUTH /);
      expect(await ask(address, 'AUTH from-env')).toBe('+OK\r\n');
      expect(program.stderr).not.toContain('"level":"warn"');
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it.each([
    [['--address=0.0.0.0:0'], {}, 'protected mode'],
    [[], { UNDERMOON_PASSWORD: 'client' }, 'password requires control_password'],
  ])('refuses to start without credentials: %j %j', async (args, env, message) => {
    const program = programs.start(args, env);
    expect((await program.ended).code).toBe(2);
    expect(program.stderr).toContain(message);
  });

  it('exits with code 0 on UMCTL SHUTDOWN', async () => {
    const program = programs.start(['--address', '127.0.0.1:0']);
    const socket = connect(Number((await program.firstLine).split(':').at(-1)), '127.0.0.1');
    socket.on('error', () => undefined);
    socket.write('UMCTL SHUTDOWN\r\n');
    expect((await program.ended).code).toBe(0);
    socket.destroy();
  });

  it('exits with code 0 when stdin closes with --exit-with-parent', async () => {
    const program = programs.start(['--address', '127.0.0.1:0', '--exit-with-parent']);
    await program.firstLine;
    program.endInput();
    expect((await program.ended).code).toBe(0);
  });

  it('reports an address in use and exits with code 1', async () => {
    await using taken = await takePort();
    const address = `127.0.0.1:${taken.port}`;
    const { code, stdout, stderr } = await programs.start(['--address', address]).ended;
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toContain(
      `undermoon-proxy: cannot listen on ${address}: address already in use\n`,
    );
  });

  it.each([
    ['--standalone-address', ''],
    ['--metrics-address', ' (metrics_address)'],
  ])('names the address of %s if that is the one in use', async (flag, label) => {
    await using taken = await takePort();
    const address = `127.0.0.1:${taken.port}`;
    const { code, stderr } = await programs.start(['--address', '127.0.0.1:0', flag, address])
      .ended;
    expect(code).toBe(1);
    expect(stderr).toContain(`cannot listen on ${address}${label}: address already in use\n`);
  });

  it('exits with code 2 on invalid settings and unknown flags', async () => {
    const wrong = await programs.start([], { UNDERMOON_SLOWLOG_LEN: '0' }).ended;
    expect(wrong).toMatchObject({ code: 2, stdout: '' });
    expect(wrong.stderr).toBe(
      'undermoon-proxy: invalid field slowlog_len (UNDERMOON_SLOWLOG_LEN): ' +
        'expected an integer (entries) from 1 to 1000000, got "0"\n',
    );
    const unknown = await programs.start(['--adress', 'a:1']).ended;
    expect(unknown.code).toBe(2);
    expect(unknown.stderr).toBe(
      'undermoon-proxy: unknown flag --adress, did you mean --address?\n',
    );
  });

  it('never shows the password', async () => {
    const { stdout, stderr } = await programs.start(['--print-config'], {
      UNDERMOON_PASSWORD: 'hush',
    }).ended;
    expect(stdout).toContain('password = "********" # UNDERMOON_PASSWORD\n');
    expect(stdout + stderr).not.toContain('hush');
  });
});
