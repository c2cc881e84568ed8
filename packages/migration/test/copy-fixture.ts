import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { keySlotOf } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis, startRedisCluster } from '@undermoon/testkit';
import { afterEach, beforeEach } from 'vitest';
import { startSlotCopy, type SlotCopy, type SlotCopyOptions } from '../src/slot-copy.ts';
import { differences, keysOf } from './compare-servers.ts';

const LAST_SLOT = 8191;
export const isMoving = (key: string): boolean => keySlotOf(key) <= LAST_SLOT;

/** Two servers for each test, with copies of half the slots from the first to the second. */
export class CopyFixture {
  #servers: RedisServer[] = [];
  #clients: RawClient[] = [];
  #copies: SlotCopy[] = [];

  /** `isFromCluster`: the source is a node of a Redis Cluster, with all slots. `sourceArgs`: more arguments of the source. */
  constructor({
    engine,
    isFromCluster = false,
    sourceArgs = [],
  }: {
    readonly engine?: string | undefined;
    readonly isFromCluster?: boolean;
    readonly sourceArgs?: readonly string[];
  } = {}) {
    const args = ['--enable-debug-command', 'yes'];
    const options = { args, ...(engine === undefined ? {} : { engine }) };
    const sourceOptions = { ...options, args: [...args, ...sourceArgs] };
    const startSource = async (): Promise<RedisServer> =>
      isFromCluster ? (await startRedisCluster(sourceOptions)).nodes[0] : startRedis(sourceOptions);
    beforeEach(async () => {
      this.#servers = await Promise.all([startSource(), startRedis(options)]);
      this.#clients = await Promise.all(
        this.#servers.map(({ address }) => RawClient.connect(address)),
      );
    });
    afterEach(async () => {
      await Promise.all(this.#copies.splice(0).map((copy) => copy.stop()));
      await Promise.all(this.#clients.map((client) => client.close()));
      await Promise.all(this.#servers.map((server) => server.stop()));
    });
  }

  get source(): RawClient {
    return present(this.#clients[0]);
  }

  get destination(): RawClient {
    return present(this.#clients[1]);
  }

  get sourceServer(): RedisServer {
    return present(this.#servers[0]);
  }

  get destinationServer(): RedisServer {
    return present(this.#servers[1]);
  }

  get addresses(): Pick<SlotCopyOptions, 'source' | 'destination'> {
    return {
      source: { address: addressOf(this.sourceServer) },
      destination: { address: addressOf(this.destinationServer) },
    };
  }

  startCopy(options: Partial<SlotCopyOptions> = {}): SlotCopy {
    const copy = startSlotCopy({
      ...this.addresses,
      slots: [[0, LAST_SLOT]],
      taskId: 'test',
      clock: systemClock,
      logger: silentLogger,
      ...options,
    });
    this.#copies.push(copy);
    return copy;
  }

  /** What is not at the destination as it is at the source, or should not be there at all. */
  async mismatches(): Promise<string[]> {
    const wanted = await keysOf(this.source, isMoving);
    const copied = await keysOf(this.destination);
    const keys = new Set([...wanted, ...copied]);
    return differences(this.source, this.destination, keys);
  }
}

/** Sends so many commands, and awaits the answers to them. */
export async function fill(
  client: RawClient,
  commands: number,
  next: (index: number) => readonly string[],
): Promise<void> {
  const BATCH = 1000;
  for (let from = 0; from < commands; from += BATCH) {
    const batch = Array.from({ length: Math.min(BATCH, commands - from) }, (_, index) =>
      encodeCommand(next(from + index)),
    );
    const replies = client.replies(batch.length);
    await client.send(Buffer.concat(batch));
    await replies;
    client.forgetReceived();
  }
}

export function addressOf({ address }: Pick<RedisServer, 'address'>): NodeAddress {
  return present(parseNodeAddress(address));
}

function present<T>(value: T | null | undefined): T {
  if (value === null || value === undefined) throw new Error('used outside of a test');
  return value;
}
