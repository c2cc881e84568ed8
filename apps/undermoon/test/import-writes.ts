import { setTimeout as wait } from 'node:timers/promises';
import type { Cluster, Redis } from 'ioredis';

/** An import cannot catch up with a writer that takes as much of a shared CPU as it can get. */
const PACE_MS = 1;

/** Writes increasing numbers until a write fails, and returns how many were acknowledged. */
export async function writeUntilRejected(
  client: Redis | Cluster,
): Promise<{ readonly written: number; readonly rejection: string }> {
  for (let written = 0; ; written++) {
    try {
      await client.rpush(`list:${written % 100}`, written);
      await wait(PACE_MS);
    } catch (error) {
      return { written, rejection: String(error) };
    }
  }
}

/** Reads back the written numbers in ascending order. */
export async function readWrittenNumbers(cluster: Cluster): Promise<readonly number[]> {
  const keys = Array.from({ length: 100 }, (_, i) => `list:${i}`);
  const lists = await Promise.all(keys.map((key) => cluster.lrange(key, 0, -1)));
  return lists
    .flat()
    .map(Number)
    .toSorted((a, b) => a - b);
}
