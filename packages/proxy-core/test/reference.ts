import {
  RawClient,
  type RedisServer,
  startRedisCluster,
  toRedis7Wording,
} from '@undermoon/testkit';
import type { ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, type Fixture, startFixture } from './fixture.ts';

/** A proxy and a Redis server in cluster mode that each own all slots and must reply identically. */
export interface ReferencePair {
  readonly fixture: Fixture;
  readonly reference: RedisServer;
  /** Connects one client to the proxy and one to the reference server. */
  connect(): Promise<readonly [proxied: RawClient, direct: RawClient]>;
  stop(): Promise<void>;
}

export async function startReferencePair(options: ProxyServerOptions = {}): Promise<ReferencePair> {
  const [fixture, cluster] = await Promise.all([
    startFixture([ALL_SLOTS], options),
    startRedisCluster({ args: ['--cluster-announce-ip', '127.0.0.1'] }),
  ]);
  const [reference] = cluster.nodes;
  return {
    fixture,
    reference,
    connect: async () =>
      Promise.all([fixture.connect(), RawClient.connect(reference.address)] as const),
    async stop() {
      await Promise.all([fixture.stop(), reference.stop()]);
    },
  };
}

/** Runs each line as a command and returns the raw bytes received for each, in the wording of Redis 7. */
export async function recordTranscript(
  client: RawClient,
  lines: readonly string[],
): Promise<string[]> {
  const replies: string[] = [];
  for (const line of lines) {
    const before = client.receivedBytes.length;
    await client.command(...line.split(' '));
    replies.push(
      `${line} -> ${toRedis7Wording(client.receivedBytes.subarray(before).toString('latin1'))}`,
    );
  }
  return replies;
}
