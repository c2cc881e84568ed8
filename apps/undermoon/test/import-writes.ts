import type { Cluster, Redis } from 'ioredis';

/** Writes increasing numbers until a write fails, and returns how many were acknowledged. */
export async function writeUntilRejected(
  client: Redis | Cluster,
): Promise<{ readonly written: number; readonly rejection: string }> {
  for (let written = 0; ; written++) {
    try {
      await client.rpush(`list:${written % 100}`, written);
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
