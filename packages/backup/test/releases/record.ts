// Records what the imports and the standby of a built checkout store:
//
//   node packages/backup/test/releases/record.ts <checkout> packages/backup/test/releases/<version> <free port>
//
// It runs on the Redis 7 in PATH, whose snapshots every server can load.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

import { Redis } from 'ioredis';

interface Site {
  readonly broker: string;
  readonly proxies: { standaloneAddress: string; redis: { address: string }[] }[];
}

const [root = '', folder = '', port = ''] = process.argv.slice(2);
const cli = path.resolve(root, 'apps/undermoon/dist/cli.js');
const cwd = mkdtempSync(path.join(tmpdir(), 'record-'));
const engine = execFileSync('which', ['redis-server'], { encoding: 'utf8' }).trim();
const children: ChildProcess[] = [];
const clients: Redis[] = [];

function connect(address: string, db = 0): Redis {
  clients.unshift(new Redis(`redis://${address}/${db}`));
  return clients[0]!;
}

async function startSite(first: number, flags: string): Promise<Site> {
  const line = `up --json --engine ${engine} --shards 1 --replicas 0 --spare 0 --dir ${first} --port ${first} --broker-port ${first + 50} ${flags}`;
  const child = spawn('node', [cli, ...line.split(' ')], { cwd, stdio: ['ignore', 'pipe', 2] });
  children.push(child);
  for await (const ready of createInterface(child.stdout!)) return JSON.parse(ready) as Site;
  throw new Error('undermoon up has not started');
}

function run({ broker }: Site, line: string): void {
  execFileSync('node', [cli, ...line.split(' '), '--broker', broker], { cwd });
}

/** Saves the bookkeeping database of a site's first server, with each value as DUMP returns it. */
async function saveRecords({ proxies }: Site, name: string): Promise<void> {
  const server = connect(proxies[0]!.redis[0]!.address, 15);
  const records: Record<string, string> = {};
  for (const key of await server.keys('*'))
    records[key] = (await server.dumpBuffer(key)).toString('base64');
  writeFileSync(path.join(folder, name), `${JSON.stringify(records, null, 2)}\n`);
}

try {
  mkdirSync(folder, { recursive: true });
  const sourcePort = `${Number(port) + 200}`;
  children.push(spawn(engine, ['--port', sourcePort, '--save', ''], { cwd }));
  const primary = await startSite(Number(port), '--backup backups');
  await connect(`127.0.0.1:${sourcePort}`).mset({ imported: '1', other: '2' });
  run(primary, `import demo redis://127.0.0.1:${sourcePort} --cut-over`);
  await saveRecords(primary, 'import.json');
  const standby = await startSite(Number(port) + 100, '--standby backups/1');
  await connect(primary.proxies[0]!.standaloneAddress).set('greeting', 'hello');
  // The standby applies a write once it is five seconds old.
  await sleep(10_000);
  await saveRecords(standby, 'standby.json');
  run(standby, `metadata dump ${path.resolve(folder, 'standby-dump.json')}`);
  run(primary, 'standby demote demo');
  run(standby, 'standby promote demo');
  await sleep(3000);
  run(primary, `metadata dump ${path.resolve(folder, 'superseded-dump.json')}`);
} finally {
  for (const client of clients) client.disconnect();
  await Promise.all(children.map(async (child) => child.kill() && (await once(child, 'close'))));
}
cpSync(path.join(cwd, 'backups/1'), path.join(folder, 'archive'), { recursive: true });
cpSync(path.join(cwd, 'backups/backup.key'), path.join(folder, 'backup.key'));
rmSync(cwd, { recursive: true });
