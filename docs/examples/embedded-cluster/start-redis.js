import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findDefaultEngine } from '@undermoon/local-cluster';

const { file, argv0 } = await findDefaultEngine();

// Without a listener, these signals would skip the cleanup on exit.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

/** Starts an empty server on a free port. It is killed when this process exits. */
export async function startRedis(attempts = 3) {
  const port = await findFreePort();
  const cwd = mkdtempSync(join(tmpdir(), 'embedded-cluster-'));
  const args = [
    '--bind',
    '127.0.0.1',
    '--port',
    port,
    '--dir',
    cwd,
    '--repl-diskless-sync-delay',
    0,
  ];
  const server = spawn(file, args, {
    argv0,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const kill = () => server.kill('SIGKILL');
  process.once('exit', () => {
    kill();
    rmSync(cwd, { recursive: true, force: true, maxRetries: 3 });
  });

  let log = '';
  for await (const chunk of server.stdout.iterator({ destroyOnReturn: false })) {
    log += chunk;
    if (!log.includes('Ready to accept connections')) continue;
    server.stdout.on('data', () => {}).unref();
    server.unref();
    return { address: `127.0.0.1:${port}`, kill };
  }
  // Another process may have taken the port meanwhile.
  if (attempts > 1) return startRedis(attempts - 1);
  throw new Error(`${file} did not start:\n${log}`);
}

async function findFreePort() {
  const listener = createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address();
  await once(listener.close(), 'close');
  return port;
}
