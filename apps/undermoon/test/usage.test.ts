import { createServer } from 'node:http';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

import { freePort, startProgram } from '@undermoon/testkit';
import { expect, it } from 'vitest';

import { runCommand as run } from './in-process.ts';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));

it('prints the version, and help for the program, a group and a command', async () => {
  const help = await run(['--help-all']);
  expect(help).toMatchObject({ code: 0, stderr: '' });
  for (const name of ['up', 'status', 'cluster list', 'cluster create <name>']) {
    expect(help.stdout).toContain(`\n  ${name} `);
  }
  const up = await run(['up', '-h']);
  expect(up.stdout).toMatch(/--broker-port <port> +Port of the broker\./);
  expect(up.stdout).toContain('undermoon up --shards 5 --replicas 2 --spare 0\n');
  const group = await run(['cluster', '--help']);
  expect(group).toMatchObject({ code: 0, stderr: '' });
  expect(group.stdout).toContain('\n  $ undermoon cluster <command> [options]\n');
  expect(group.stdout).toContain('\n  cluster create <name> ');
  expect(group.stdout).toContain('\n  --json ');
  expect(group.stdout).toContain('\n  $ undermoon cluster list\n');
  expect(group.stdout).not.toMatch(/undermoon (?:up|status)$|--version|--yes/m);
  expect((await run(['help', 'cluster'])).stdout).toBe(group.stdout);
  const scale = await run(['help', 'cluster', 'scale']);
  expect(scale.stdout).toMatch(/\nScale a cluster out .*\nThe cluster stays online\. /);
  expect((await startProgram(CLI, ['--version']).ended).stdout).toMatch(
    /^undermoon\/\d+\.\d+\.\d+\n$/,
  );
});

const NAME_UNDER_NPX = 'npx undermoon';

it.each([
  [['pu'], {}, 'undermoon: unknown command pu, did you mean:\n  undermoon up '],
  [
    ['cluster', 'status'],
    { npm_command: 'exec' },
    `undermoon: unknown command cluster status, did you mean:\n  ${NAME_UNDER_NPX} status `,
  ],
  [['--port', '1', 'status'], {}, 'undermoon: unknown option --port, did you mean --broker <url>?'],
  [['init', 'a', '--port', '1'], {}, 'undermoon: unknown option --port (an option of "up")'],
  [['hotkeys', '--cluster', 'a'], {}, 'undermoon: unknown option --cluster; pass the value as an'],
  [
    ['up', '--nodes', '3'],
    {},
    'undermoon: --nodes: expected an integer from 4 to 400, a multiple of 4, got "3"\n',
  ],
  [
    ['up', '--replicas', '3'],
    {},
    'undermoon: --replicas: expected an integer from 0 to 2, got "3"\n',
  ],
  [
    ['up', '--recreate-lost-shards'],
    {},
    'undermoon: --recreate-lost-shards requires --replicas 0\n',
  ],
  [
    ['up', '--nodes=4', '--shards=2'],
    {},
    'undermoon: --nodes and --shards are mutually exclusive\n',
  ],
  [
    ['up', '--tour', '--replicas=0'],
    {},
    'undermoon: --tour kills a host, so it needs --replicas 1 or 2\n',
  ],
  [['up', '--nodes=4', '--tour'], {}, 'undermoon: --tour scales the cluster, but --nodes '],
  [['up', '--nodes', '6'], {}, 'undermoon: --nodes: expected a multiple of 4 '],
  [
    ['status', '--broker', 'ftp://x'],
    {},
    'undermoon: --broker: expected host:port or http[s]://host[:port][/path], got "ftp://x"\n',
  ],
  [
    ['status'],
    { UNDERMOON_BROKER: 'nowhere' },
    'undermoon: UNDERMOON_BROKER: expected host:port or http[s]://host[:port][/path], got "nowhere"\n',
  ],
] as const)('rejects %j with exit code 2', async (argv, env, text) => {
  const end = await run(argv, env);
  expect(end).toMatchObject({ code: 2, stdout: '' });
  expect(end.stderr.startsWith(text)).toBe(true);
});

it('reports an unreachable broker and the source of its URL', async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const end = await run(['cluster', 'list'], { UNDERMOON_BROKER: url });
  expect(end).toMatchObject({ code: 1, stdout: '' });
  expect(end.stderr).toBe(
    `undermoon: cannot reach the broker at ${url} (from UNDERMOON_BROKER). Check that it is running, ` +
      'pass another URL with --broker, or start a local cluster with "undermoon up"\n',
  );
});

it('reports a server that is not a broker', async () => {
  const server = createServer((_request, response) => response.end('hello')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const end = await run(['status', '--broker', `http://127.0.0.1:${port}`]);
  server.close();
  expect(end.code).toBe(1);
  expect(end.stderr).toContain(`the server at http://127.0.0.1:${port} is not a broker`);
});

it.each(['status', 'doctor', 'cluster list', 'cluster delete demo --yes'])(
  'refuses "%s" with a broker of undermoon 0.6',
  async (line) => {
    const paths: unknown[] = [];
    const server = createServer(({ url }, response) => {
      paths.push(url);
      response.writeHead(404).end();
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const end = await run([...line.split(' '), '--broker', `127.0.0.1:${port}`]);
    server.close();
    expect(end.code).toBe(1);
    expect(end.stderr).toMatch(/BROKER_UNSUPPORTED: .* upgrade the broker/);
    expect(paths.at(-1)).toBe('/healthz');
  },
);

it('rejects a directory with unrelated files', async () => {
  const end = await run(['up', '--dir', path.dirname(CLI)]);
  expect(end).toMatchObject({ code: 1, stdout: '' });
  expect(end.stderr).toContain('contains unrelated files (such as ');
});
