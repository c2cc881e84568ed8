// Ends with 0 while the command that this container runs answers: a broker over HTTP, the others to PING.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';

const TIMEOUT_MS = 3000;
const words = readFileSync('/proc/1/cmdline', 'utf8').split('\0');
// A container with an init process has that in front.
const at = words.findIndex((word) =>
  /\/(?:undermoon-|server_|mem_)?(?:proxy|broker|coordinator)$/.test(word),
);
// Whatever else runs here ends by itself.
if (at < 0) process.exit(0);

const [file = '', ...flags] = words.slice(at, -1);
const config = execFileSync(process.execPath, [file, ...flags, '--print-config'], {
  encoding: 'utf8',
});
const [, host = '', port = ''] = /^address = "(.*):(\d+)"/m.exec(config) ?? [];
const isEverywhere = ['0.0.0.0', '[::]', ''].includes(host);
const address = { host: isEverywhere ? '127.0.0.1' : host, port: Number(port) };

setTimeout(() => fail('no answer'), TIMEOUT_MS).unref();
if (file.endsWith('broker')) {
  const { ok, status } = await fetch(`http://${address.host}:${address.port}/healthz`);
  if (!ok) fail(`status ${status}`);
} else {
  const socket = connect(address).on('error', ({ message }) => fail(message));
  socket.write('PING\r\n');
  // Also one that asks for a password first answers.
  socket.once('data', () => process.exit(0));
}

/** @param {string} reason */
function fail(reason) {
  console.error(`${file}: ${reason}`);
  process.exit(1);
}
