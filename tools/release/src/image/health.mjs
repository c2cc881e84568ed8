// Container health check. Exits with code 0 if the container's programs respond: a proxy to PING, the others over HTTP.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';

const TIMEOUT_MS = 3000;
const PROGRAM = /\/(?:undermoon-|server_|mem_)?(?:proxy|broker|coordinator)$/;

// Other commands are short-lived and need no health check.
for (const args of readdirSync('/proc').flatMap(readMainCommand)) {
  const at = args.findIndex((arg) => PROGRAM.test(arg));
  if (at < 0) continue;
  const [file = '', ...flags] = args.slice(at, -1);
  await check(file, flags).catch((/** @type {Error} */ { message }) => {
    console.error(`${file}: ${message}`);
    process.exit(1);
  });
}
process.exit(0);

/**
 * Returns the arguments of process 1, and of its children because it may be an init process or a supervisor.
 * @param {string} pid
 */
function readMainCommand(pid) {
  try {
    const isMain = pid === '1' || /^PPid:\s1$/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
    return isMain ? [readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')] : [];
  } catch {
    // The entry is no process, or that has exited.
    return [];
  }
}

/**
 * @param {string} file
 * @param {string[]} flags
 */
async function check(file, flags) {
  const config = execFileSync(process.execPath, [file, ...flags, '--print-config'], {
    encoding: 'utf8',
  });
  const isCoordinator = file.endsWith('coordinator');
  const setting = isCoordinator ? /^metrics_address = "(.*):(\d+)"/m : /^address = "(.*):(\d+)"/m;
  const [, bound = '', port = ''] = setting.exec(config) ?? [];
  // Without metrics_address, a coordinator has no port to check.
  if (isCoordinator && port === '') return;
  const host = ['0.0.0.0', '[::]', ''].includes(bound) ? '127.0.0.1' : bound;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  if (file.endsWith('proxy')) {
    const socket = connect({ host, port: Number(port) });
    socket.write('PING\r\n');
    // Any reply counts, including NOAUTH.
    await once(socket, 'data', { signal });
    return;
  }
  const path = isCoordinator ? 'health' : 'healthz';
  const response = await fetch(`http://${host}:${port}/${path}`, { signal });
  // A broker that refuses plaintext has responded too.
  const isAlive = response.ok || (await response.text()).includes('TLS_REQUIRED');
  if (!isAlive) throw new Error(`status ${response.status}`);
}
