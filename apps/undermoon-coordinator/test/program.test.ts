import { fileURLToPath } from 'node:url';

import { ProgramGroup, takePort } from '@undermoon/testkit';
import { afterEach, describe, expect, it } from 'vitest';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));
const NO_BROKER = ['--broker-address', '127.0.0.1:1'];
const LOCAL = ['--metrics-address', '127.0.0.1:0', ...NO_BROKER];

const programs = new ProgramGroup(CLI);
afterEach(async () => {
  await programs.end();
});

async function fetchHealth(readyLine: string): Promise<unknown> {
  const response = await fetch(`http://${readyLine.split(' ').at(-1)}/health`);
  expect(response.status).toBe(200);
  return response.json();
}

describe('undermoon-coordinator', () => {
  it('is healthy once ready, and exits with code 0 on SIGTERM', async () => {
    const program = programs.start([...LOCAL, '--reporter-id', 'c1', '--address', '127.0.0.1:1']);
    const line = await program.firstLine;
    expect(line).toMatch(/^undermoon-coordinator listening on 127\.0\.0\.1:\d+$/);
    expect(await fetchHealth(line)).toMatchObject({ healthy: true, reporter_id: 'c1' });
    program.kill('SIGTERM');
    expect(await program.ended).toMatchObject({ code: 0, stdout: `${line}\n` });
  });

  it('takes the variables of 0.6, and uses address only as its name', async () => {
    await using taken = await takePort();
    const address = `127.0.0.1:${taken.port}`;
    const brokers = ['127.0.0.1:1', '127.0.0.1:2'];
    const env = { UNDERMOON_ADDRESS: address, UNDERMOON_BROKER_ADDRESS: brokers.join() };
    const program = programs.start(['--metrics-address=127.0.0.1:0'], env);
    expect(await fetchHealth(await program.firstLine)).toMatchObject({
      reporter_id: address,
      brokers,
    });
    program.kill('SIGINT');
    const { code, stderr } = await program.ended;
    expect(code).toBe(0);
    expect(stderr).toContain('address opens no port');
  });

  it('runs without a port, and exits with code 0 when stdin closes with --exit-with-parent', async () => {
    const program = programs.start([...NO_BROKER, '--exit-with-parent', '--json']);
    expect(JSON.parse(await program.firstLine)).toEqual({
      event: 'ready',
      address: null,
      pid: program.pid,
    });
    program.endInput();
    expect((await program.ended).code).toBe(0);
  });

  it('reports an address in use and exits with code 1', async () => {
    await using taken = await takePort();
    const address = `127.0.0.1:${taken.port}`;
    const { code, stdout, stderr } = await programs.start(['--metrics-address', address]).ended;
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toContain(
      `undermoon-coordinator: cannot listen on ${address} (metrics_address): address already in use\n`,
    );
  });

  it('exits with code 2 on invalid settings, including those that the library validates', async () => {
    const wrong = await programs.start(['--proxy-timeout', '0']).ended;
    expect(wrong.code).toBe(2);
    expect(wrong.stderr).toBe(
      'undermoon-coordinator: invalid field proxy_timeout (--proxy-timeout): ' +
        'expected an integer (seconds) from 1 to 3600, got "0"\n',
    );
    const odd = await programs.start(['--reporter-id', 'a/b']).ended;
    expect(odd.code).toBe(2);
    expect(odd.stderr).toMatch(/^undermoon-coordinator: reporterId: .*"a\/b"/);
    const empty = await programs.start(['--broker-address', '']).ended;
    expect(empty.code).toBe(2);
    expect(empty.stderr).toContain('broker_address is empty');
  });
});
