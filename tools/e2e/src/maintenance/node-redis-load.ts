// Load for `pnpm e2e maintenance` with node-redis. See load-process.ts for the line protocol.
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient, createCluster } from 'redis';

const WORKERS = 4;
const KEYS = 16;

interface Commands {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  incr(key: string): Promise<number>;
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name = '', address] = line.split(' ');
  const url = `redis://${address}`;
  const client =
    name === 'cluster' ? createCluster({ rootNodes: [{ url }] }) : createClient({ url });
  // Connection events are not failures. The commands that they affect are.
  client.on('error', (error: Error) => console.error(`${name}: ${error.message}`));
  await client.connect();
  for (let worker = 0; worker < WORKERS; worker++) void work(client, name, worker);
}
process.exit();

async function work(client: Commands, name: string, worker: number): Promise<void> {
  const counts = new Map<string, number>();
  for (let round = 0; ; round++) {
    const key = `node:${name}:${worker}:${round % KEYS}`;
    try {
      await check(client, key, String(round), counts);
      console.info(`${name} ok`);
    } catch (error) {
      counts.delete(key);
      console.info(
        `${name} failed ${(error as Error).constructor.name}: ${(error as Error).message}`,
      );
    }
    // One worker hardly pauses, so that a command is likely in flight when a connection is closed.
    await sleep(worker === 0 ? 1 : 20);
  }
}

async function check(
  client: Commands,
  key: string,
  value: string,
  counts: Map<string, number>,
): Promise<void> {
  const [, pipelined] = await Promise.all([client.set(key, value), client.get(key)]);
  const read = await client.get(key);
  if (pipelined !== value || read !== value) {
    throw new Error(`wrong value: wrote ${value}, read ${pipelined} and ${read}`);
  }
  const count = await client.incr(`${key}:count`);
  const last = counts.get(key) ?? count - 1;
  if (count !== last + 1) throw new Error(`wrong value: INCR went from ${last} to ${count}`);
  counts.set(key, count);
}
