// Fetches the Prometheus server and promtool for `pnpm monitoring-test`.
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { fetchDebianServer } from './debian-servers.mjs';

fetchDebianServer('prometheus', {
  root: path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url)))),
  env: process.env,
  note: (text) => console.error(text),
  isRoot: process.getuid?.() === 0,
});
