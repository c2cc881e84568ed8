import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

import { bundleProgram, ProgramGroup, type RunningProgram, takePort } from '@undermoon/testkit';
import { afterEach, describe, expect, it } from 'vitest';

const PROGRAM = await bundleProgram(new URL('echo-program.ts', import.meta.url));

const programs = new ProgramGroup(PROGRAM);
afterEach(async () => {
  await programs.end();
});

function start(...argv: readonly string[]): RunningProgram {
  return programs.start(argv, { UNDERMOON_ODD: '1' });
}

async function connectTo(readyLine: string): Promise<Socket> {
  const socket = connect(Number(readyLine.slice(readyLine.lastIndexOf(':') + 1)), '127.0.0.1');
  socket.on('error', () => undefined);
  await once(socket, 'connect');
  return socket;
}

describe('a running program', () => {
  it('prints its address and warnings, and exits with code 0 on SIGTERM', async () => {
    const program = start();
    expect(await program.firstLine).toMatch(/^echo listening on 127\.0\.0\.1:\d+$/);
    program.kill('SIGTERM');
    const { code, stderr } = await program.ended;
    expect(code).toBe(0);
    const [warning = '', ...others] = stderr.split('\n');
    expect(JSON.parse(warning)).toMatchObject({
      program: 'echo',
      level: 'warn',
      code: 'UNKNOWN_VARIABLE',
      msg: 'unknown variable UNDERMOON_ODD',
    });
    expect(others.join()).not.toContain('"level":"warn"');
  });

  it('prints the ready line as JSON, and exits with code 0 on SIGINT', async () => {
    const program = start('--json');
    const line = await program.firstLine;
    const address = /127\.0\.0\.1:\d+/.exec(line)?.[0];
    expect(JSON.parse(line)).toEqual({ event: 'ready', address, pid: program.pid });
    program.kill('SIGINT');
    expect((await program.ended).code).toBe(0);
  });

  it('exits with code 0 when the server requests a shutdown', async () => {
    const program = start();
    const socket = await connectTo(await program.firstLine);
    socket.end('shutdown');
    expect((await program.ended).code).toBe(0);
  });

  it('exits with code 1 on a fatal server error', async () => {
    const program = start();
    const socket = await connectTo(await program.firstLine);
    socket.end('fail');
    const { code, stderr } = await program.ended;
    expect(code).toBe(1);
    expect(stderr).toMatch(/"level":"error".*"message":"out of order".*"msg":"server failed"/);
  });

  it('waits for in-flight work only until the deadline', async () => {
    const program = start('--shutdown-timeout-ms', '50');
    const socket = await connectTo(await program.firstLine);
    program.kill('SIGTERM');
    await once(socket, 'close');
    expect((await program.ended).code).toBe(0);
  });

  it('is destroyed by a second signal, and exits with 1', async () => {
    const program = start('--shutdown-timeout-ms', '60000');
    const socket = await connectTo(await program.firstLine);
    // The first signal has arrived once new connections are refused.
    program.kill('SIGTERM');
    await refusedSoon(socket.remotePort ?? 0);
    program.kill('SIGTERM');
    const { code, stderr } = await program.ended;
    expect(code).toBe(1);
    expect(stderr).toContain('"reason":"SIGTERM","msg":"forced shutdown; in-flight work aborted"');
  });

  it('is destroyed when closing gets stuck, and exits with 1', async () => {
    const program = start('--stuck', '--shutdown-timeout-ms=0');
    await program.firstLine;
    program.kill('SIGTERM');
    const { code, stderr } = await program.ended;
    expect(code).toBe(1);
    expect(stderr).toContain('shutdown timed out');
  });

  it('exits with code 0 when stopped during startup', async () => {
    const program = start('--slow');
    expect(await program.firstLine).toBe('starting');
    program.kill('SIGTERM');
    expect(await program.ended).toMatchObject({ code: 0, stdout: 'starting\n' });
  });

  it('exits with code 0 when stdin closes with --exit-with-parent', async () => {
    const program = start('--exit-with-parent');
    await program.firstLine;
    program.endInput();
    expect((await program.ended).code).toBe(0);
  });

  it('ignores stdin without --exit-with-parent', async () => {
    const program = start();
    program.endInput();
    const socket = await connectTo(await program.firstLine);
    socket.write('still here');
    const echoed: unknown[] = await once(socket, 'data');
    expect(String(echoed[0])).toBe('still here');
    socket.destroy();
    program.kill('SIGTERM');
    expect((await program.ended).code).toBe(0);
  });
});

describe('a program that does not start', () => {
  it('reports an address in use and exits with code 1', async () => {
    await using taken = await takePort();
    const { port } = taken;
    const { code, stdout, stderr } = await start('--address', `127.0.0.1:${port}`).ended;
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toContain(`echo: cannot listen on 127.0.0.1:${port}: address already in use\n`);
  });

  it('reports a non-local address and exits with code 1', async () => {
    const { code, stderr } = await start('--address', '192.0.2.1:23000').ended;
    expect(code).toBe(1);
    expect(stderr).toContain(
      'echo: cannot listen on 192.0.2.1:23000: address not available on this machine\n',
    );
  });

  it('reports invalid settings and exits with code 2', async () => {
    const { code, stderr } = await start('--address=x', '--stuck=maybe').ended;
    expect(code).toBe(2);
    expect(stderr).toBe(
      'echo: invalid field address (--address): expected an address host:port, got "x"\n' +
        'echo: invalid field stuck (--stuck): expected true or false, got "maybe"\n',
    );
  });

  it('reports a directory given as the file and exits with code 2', async () => {
    const { code, stderr } = await start('/').ended;
    expect({ code, stderr }).toEqual({
      code: 2,
      stderr: 'echo: cannot read /: it is a directory\n',
    });
  });

  it('reports options that the library rejects and exits with code 2', async () => {
    const { code, stderr } = await start('--refuse=option').ended;
    expect(code).toBe(2);
    expect(stderr).toContain('echo: bad option\n');
  });

  it('does not report a bug as invalid settings', async () => {
    const { code, stderr } = await start('--refuse=bug').ended;
    expect(code).toBe(1);
    expect(stderr).toContain('TypeError: a bug');
  });

  it('prints its help, its version and its settings on stdout and exits with 0', async () => {
    const [help, version, config] = await Promise.all([
      start('--help-all').ended,
      start('--version').ended,
      start('--print-config', '--stuck').ended,
    ]);
    expect(help).toMatchObject({ code: 0, stderr: '' });
    expect(help.stdout).toContain('--address <host:port>');
    expect(version.code).toBe(0);
    expect(version.stdout).toMatch(/^echo\/\d+\.\d+\.\d+ \S+ node-v\S+\n$/);
    expect(config).toMatchObject({ code: 0, stderr: 'echo: unknown variable UNDERMOON_ODD\n' });
    expect(config.stdout).toContain('stuck = true # --stuck\n');
  });
});

/** Resolves when nothing listens on the port any more. */
async function refusedSoon(port: number): Promise<void> {
  for (;;) {
    const probe = connect(port, '127.0.0.1');
    const isOpen = await new Promise<boolean>((resolve) => {
      probe.on('connect', () => resolve(true));
      probe.on('error', () => resolve(false));
    });
    probe.destroy();
    if (!isOpen) return;
  }
}
