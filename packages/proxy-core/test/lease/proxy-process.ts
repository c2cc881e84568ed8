import { createProxyServer } from '../../src/index.ts';

// Runs a proxy in its own process, so that a test can suspend and resume it. Prints its address as the first line.
const threads = Number(process.argv[2]);
const proxy = createProxyServer({
  address: '127.0.0.1:0',
  threads,
  failureTimeoutMs: 150,
});
await proxy.listen();
process.stdout.write(`${proxy.address}\n`);
