import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { findProgram, freePort, startProgram, until } from '@undermoon/testkit';
import { capture } from '../workspace.ts';

/** A Verdaccio on loopback. It stores this project's packages, and reads all others from npm's configured registry. */
export interface Registry extends AsyncDisposable {
  readonly url: string;
  /** Rejects if Verdaccio has logged a request to its uplink that is a write or names this project. */
  checkUplinkRequests(): Promise<void>;
}

/** Starts an empty registry that keeps its files in `directory`. */
export async function startRegistry(directory: string): Promise<Registry> {
  const verdaccio = findProgram('verdaccio');
  assert.ok(verdaccio !== null, 'Verdaccio is not in PATH. Run: pnpm release rehearse');
  const url = `http://127.0.0.1:${await freePort()}/`;
  const logFile = path.join(directory, 'verdaccio.log');
  // Without `proxy`, a name is never looked up in the uplink, where anyone could own it.
  const own = { access: '$all', publish: '$all' };
  const config = {
    listen: url,
    storage: path.join(directory, 'storage'),
    max_body_size: '50mb',
    web: { enable: false },
    uplinks: {
      uplink: { url: capture('npm', ['config', 'get', 'registry']).trim(), maxage: '1d' },
    },
    packages: { '@undermoon/*': own, 'undermoon*': own, '**': { access: '$all', proxy: 'uplink' } },
    log: { type: 'file', path: logFile, format: 'json', level: 'info' },
  };
  const configFile = path.join(directory, 'verdaccio.yaml');
  await writeFile(configFile, JSON.stringify(config));
  const env = {
    NODE_ENV: 'production',
    NODE_EXTRA_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '',
  };
  const program = startProgram(verdaccio, ['--config', configFile], { cwd: directory, env });
  try {
    await until('Verdaccio listens', async () => (await fetch(`${url}-/ping`)).ok, {
      timeoutMs: 120_000,
      intervalMs: 250,
    });
  } catch (cause) {
    program.kill('SIGKILL');
    throw new Error(`Verdaccio did not start:\n${program.stdout}${program.stderr}`, { cause });
  }
  return {
    url,
    checkUplinkRequests: async () => {
      // This request must show up, so that a log in another format cannot pass.
      await (await fetch(`${url}ms`)).arrayBuffer();
      const requests = await until(
        'Verdaccio logs its requests',
        async () => {
          const logged = parseUplinkRequests(await readFile(logFile, 'utf8'));
          return logged.some(({ uri }) => uri.endsWith('/ms')) && logged;
        },
        { timeoutMs: 30_000 },
      );
      assert.deepEqual(
        requests.filter(({ method, uri }) => method !== 'GET' || uri.includes('undermoon')),
        [],
      );
    },
    [Symbol.asyncDispose]: () => program[Symbol.asyncDispose](),
  };
}

function parseUplinkRequests(log: string): { method: string; uri: string }[] {
  return log
    .split('\n')
    .filter((line) => line.includes('making request'))
    .map((line) => JSON.parse(line) as { method: string; uri: string });
}
