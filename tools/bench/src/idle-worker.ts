// Usage: idle-worker PORT COUNT [CA_FILE]. Opens the connections (with TLS if there is a CA), sends one GET on each,
// prints "open" and exits when stdin closes.
import { once } from 'node:events';
import { readFileSync, writeSync } from 'node:fs';
import { connect } from 'node:net';
import tls from 'node:tls';

const CONCURRENCY = 100;
const REQUEST = '*2\r\n$3\r\nGET\r\n$16\r\nv64:000000000000\r\n';

const [port = 0, count = 0] = process.argv.slice(2).map(Number);
const caFile = process.argv[4];
const secureContext =
  caFile === undefined ? null : tls.createSecureContext({ ca: readFileSync(caFile) });
let opened = 0;
await Promise.all(Array.from({ length: CONCURRENCY }, openNext));
writeSync(1, 'open\n');
process.stdin.resume();
await once(process.stdin, 'end');
process.exit(0);

async function openNext(): Promise<void> {
  while (opened < count) {
    opened += 1;
    const target = { port, host: '127.0.0.1' };
    const socket =
      secureContext === null ? connect(target) : tls.connect({ ...target, secureContext });
    socket.on('close', () => fail('a connection was closed'));
    socket.write(REQUEST);
    const received: unknown[] = await once(socket, 'data');
    const reply = String(received[0]);
    if (!reply.startsWith('$')) fail(`unexpected reply to GET: ${reply}`);
    socket.resume();
  }
}

function fail(reason: string): never {
  writeSync(2, `${reason}\n`);
  process.exit(1);
}
