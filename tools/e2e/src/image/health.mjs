// Container health check. Exits with code 0 if the container's command responds: the proxy to PING, the others
// over HTTP.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';

const TIMEOUT_MS = 3000;
const args = readFileSync('/proc/1/cmdline', 'utf8').split('\0');
// With an init process, the command is not the first argument.
const at = args.findIndex((arg) =>
  /\/(?:undermoon-|server_|mem_)?(?:proxy|broker|coordinator)$/.test(arg),
);
// Other commands are short-lived and need no health check.
if (at < 0) process.exit(0);

const [file = '', ...flags] = args.slice(at, -1);
const config = execFileSync(process.execPath, [file, ...flags, '--print-config'], {
  encoding: 'utf8',
});
const isCoordinator = file.endsWith('coordinator');
const setting = isCoordinator ? /^metrics_address = "(.*):(\d+)"/m : /^address = "(.*):(\d+)"/m;
const [, host = '', port = ''] = setting.exec(config) ?? [];
// Without metrics_address, a coordinator has no port to check.
if (isCoordinator && port === '') process.exit(0);
const isWildcard = ['0.0.0.0', '[::]', ''].includes(host);
const address = { host: isWildcard ? '127.0.0.1' : host, port: Number(port) };

setTimeout(() => fail('timed out'), TIMEOUT_MS).unref();
if (file.endsWith('broker')) {
  const response = await fetch(`http://${address.host}:${address.port}/healthz`);
  // A broker that refuses plaintext has responded too.
  const isAlive = response.ok || (await response.text()).includes('TLS_REQUIRED');
  if (!isAlive) fail(`status ${response.status}`);
} else if (isCoordinator) {
  const response = await fetch(`http://${address.host}:${address.port}/health`);
  if (!response.ok) fail(`status ${response.status}`);
} else {
  const socket = connect(address).on('error', ({ message }) => fail(message));
  socket.write('PING\r\n');
  // Any reply counts, including NOAUTH.
  socket.once('data', () => process.exit(0));
}

/** @param {string} reason */
function fail(reason) {
  console.error(`${file}: ${reason}`);
  process.exit(1);
}
