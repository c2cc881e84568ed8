import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { type Clock, silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { KeyPlacement } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis, startRedisCluster } from '@undermoon/testkit';
import { afterEach, beforeEach } from 'vitest';
import {
  startSlotTransfer,
  type SlotTransfer,
  type SlotTransferOptions,
} from '../src/transfer/slot-transfer.ts';
import { findDifferences, scanKeys } from './compare-servers.ts';

const LAST_SLOT = 8191;
export const PLACEMENT: KeyPlacement = new KeyPlacement(['bull:', 'jobs:']);
export const isMoving = (key: string): boolean => PLACEMENT.getKeySlot(key) <= LAST_SLOT;

/** Starts two servers for each test and transfers half of the slots from the first to the second. */
export class TransferFixture {
  #servers: RedisServer[] = [];
  #clients: RawClient[] = [];
  #transfers: SlotTransfer[] = [];

  /**
   * `isFromCluster` makes the source a Redis Cluster node that owns all slots. `sourceArgs` are extra server
   * arguments.
   */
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
      await Promise.all(this.#transfers.splice(0).map((transfer) => transfer.stop()));
      await Promise.all(this.#clients.map((client) => client.close()));
      await Promise.all(this.#servers.map((server) => server.stop()));
    });
  }

  get source(): RawClient {
    return assertPresent(this.#clients[0]);
  }

  get destination(): RawClient {
    return assertPresent(this.#clients[1]);
  }

  get sourceServer(): RedisServer {
    return assertPresent(this.#servers[0]);
  }

  get destinationServer(): RedisServer {
    return assertPresent(this.#servers[1]);
  }

  get addresses(): Pick<SlotTransferOptions, 'source' | 'destination'> {
    return {
      source: { address: getAddress(this.sourceServer) },
      destination: { address: getAddress(this.destinationServer) },
    };
  }

  startTransfer(options: Partial<SlotTransferOptions> = {}): SlotTransfer {
    const transfer = startSlotTransfer({
      ...this.addresses,
      placement: PLACEMENT,
      slots: [[0, LAST_SLOT]],
      taskId: 'test',
      clock: systemClock,
      logger: silentLogger,
      ...options,
    });
    this.#transfers.push(transfer);
    return transfer;
  }

  /** Describes the keys that are missing, different or unexpected on the destination. */
  async findMismatches(): Promise<string[]> {
    const expected = await scanKeys(this.source, isMoving);
    const copied = await scanKeys(this.destination);
    const keys = new Set([...expected, ...copied]);
    return findDifferences(this.source, this.destination, keys);
  }
}

/** Sends generated commands in pipelined batches and awaits the replies. */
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

/**
 * A clock without the timers of a second or more, which detect servers that do not reply. With it, a short
 * `replyTimeoutMs` limits only the wait for a busy server or a stalled stream, however slow the machine is.
 */
export const CLOCK_WITHOUT_WATCHDOG: Clock = {
  ...systemClock,
  after: (delayMs, callback) =>
    delayMs < 1000 ? systemClock.after(delayMs, callback) : () => undefined,
};

export function getAddress({ address }: Pick<RedisServer, 'address'>): NodeAddress {
  return assertPresent(parseNodeAddress(address));
}

function assertPresent<T>(value: T | null | undefined): T {
  if (value === null || value === undefined) throw new Error('used outside of a test');
  return value;
}
