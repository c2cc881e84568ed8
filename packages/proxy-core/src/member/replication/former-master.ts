// A Redis master outlives a proxy that crashes. No client reaches it then, but it still expires keys, and one deletion
// after the failover costs it a full sync. So its successor's proxy takes over the job of `WritePause`, until the
// server has become a replica. This is not needed for safety, so the promotion proceeds if anything fails or is slow.
//
// The two classes send the same command under different rules. `WritePause` acts on a local server, whose role its
// worker observes and changes, and renews for as long as the metadata requires. This class acts on another host's
// server over a connection of its own. It must read the role before each renewal, gives up at the first failure, and
// has a time limit.

import {
  DEFAULT_REPLACEMENT_DELAY_MS,
  getSyncState,
  hasReached,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { sleep } from '@undermoon/runtime';
import { parseReading, type ServerReading } from '../lease/server-sample.ts';
import type { Takeover } from '../lease/takeover.ts';
import { mutePings } from './replica-pings.ts';
import { listPeerServers, type NodeAssignment } from './replication.ts';
import type { NodeWorkerOptions } from './worker-options.ts';

/** How long the promotion waits for the pause and the last writes. A silent host adds this to its failover. */
const WAIT_MS_MAX = 200;
const POLL_MS = 2;
/** The pause is short and renewed, so that it ends by itself if this proxy dies too. */
const PAUSE_MS = 2000;
const RENEWAL_MS = 250;

/** Pauses the writes of a master that is being replaced while its own proxy is down. */
export class FormerMaster {
  readonly #successor: RedisControlClient;
  readonly #options: NodeWorkerOptions;
  readonly #getDesired: () => NodeAssignment;
  /** The last connection to a former master, or `null` if there has been none. Destroying it ends the renewals. */
  #client: RedisControlClient | null = null;
  /** The last takeover that `pause` has handled, so that each gets only one attempt. */
  #takeover: Takeover | null = null;

  /** `getDesired` returns the assignment of the successor. */
  constructor(
    successor: RedisControlClient,
    options: NodeWorkerOptions,
    getDesired: () => NodeAssignment,
  ) {
    this.#successor = successor;
    this.#options = options;
    this.#getDesired = getDesired;
  }

  /** Resolves once the successor has every write of the paused master, or has given up on that. Never rejects. */
  async pause(takeover: Takeover | null = null): Promise<void> {
    // Act only if the takeover had to wait for the old master's lease to expire. A proxy that cooperates pauses its own
    // server. `source` is the old master.
    if (takeover?.phase !== 'done' || takeover.outcome !== 'lease-expired') return;
    if (takeover === this.#takeover || takeover.source === null) return;
    this.#takeover = takeover;
    const address = takeover.source.nodeAddress;
    if (!this.#isAwaited(address)) return;
    this.stop();
    const { servers, clock, connectTimeoutMs } = this.#options;
    const commandTimeoutMs = PAUSE_MS;
    const client = servers.createClient({ address, clock, connectTimeoutMs, commandTimeoutMs });
    this.#client = client;
    const cancel = clock.after(WAIT_MS_MAX, () => client.destroy());
    const hasCaughtUp = await this.#catchUp(client, address);
    cancel();
    if (hasCaughtUp) void this.#keepPaused(client, address);
    else client.destroy();
  }

  /** Lets the pause time out. */
  stop(): void {
    this.#client?.destroy();
  }

  /** Pauses the former master, and resolves to true once the successor has reached its offset. */
  async #catchUp(client: RedisControlClient, address: NodeAddress): Promise<boolean> {
    const [own, opened] = await Promise.all([read(this.#successor), client.connect()]);
    // The successor can get the last writes only while it still replicates from that server.
    if (!opened.ok || own?.following !== address || !own.isLinked) return false;
    const last = (await renewPause(client)) ? await read(client) : null;
    if (last === null) return false;
    while (client.isConnected) {
      const reading = await read(this.#successor);
      if (reading !== null && hasReached(reading.position, last.position)) return true;
      await sleep(this.#options.clock, POLL_MS);
    }
    return false;
  }

  /**
   * Renews the pause until the server has become a replica or the time is up. It never reconnects, because the next
   * connection may lead to another process.
   */
  async #keepPaused(client: RedisControlClient, address: NodeAddress): Promise<void> {
    const { clock, deadlines } = this.#options;
    const startMs = clock.monotonicMs();
    // If this proxy is cut off from the coordinators, the server can become the master again without its knowledge.
    // That is possible until the successor has reported to the broker (`promoting`), so the limit is the failure
    // timeout until then.
    const isOver = (): boolean => {
      const isReversible = getSyncState(this.#getDesired().sync) === 'promoting';
      const limitMs = isReversible ? deadlines.current.silentMs : DEFAULT_REPLACEMENT_DELAY_MS;
      return clock.monotonicMs() - startMs >= limitMs;
    };
    // A master's periodic PING to its replicas would advance its offset even during the pause.
    await mutePings(client, true);
    do await sleep(clock, RENEWAL_MS);
    while (this.#isAwaited(address) && !isOver() && (await renewPause(client)));
    // The pause would also block the stream from the new master.
    await client.request(['CLIENT', 'UNPAUSE']);
    await mutePings(client, false);
    client.destroy();
  }

  /** Checks whether the metadata still expects this server to become a replica of the successor. */
  #isAwaited(address: NodeAddress): boolean {
    const desired = this.#getDesired();
    const isManagedMaster = desired.role === 'master' && desired.leaseMs !== null;
    return isManagedMaster && listPeerServers(desired).includes(address);
  }
}

/** Resolves to false if the server is no longer a master, or cannot be paused. */
async function renewPause(client: RedisControlClient): Promise<boolean> {
  if ((await read(client))?.following !== null) return false;
  return (await client.request(['CLIENT', 'PAUSE', `${PAUSE_MS}`, 'WRITE'])).ok;
}

/** Reads a server's replication state, in which `following` is `null` for a master. The run ID is left empty. */
async function read(client: RedisControlClient): Promise<ServerReading | null> {
  const reply = await client.request(['INFO', 'replication']);
  return reply.ok ? parseReading(getReplyText(reply.value) ?? '', '') : null;
}
