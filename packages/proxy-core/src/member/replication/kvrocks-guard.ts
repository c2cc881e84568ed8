// Kvrocks replicates by RocksDB sequence number. By default, a master continues from whatever number a replica names,
// even if the replica got there with writes of its own: a flush, or the last writes of an old master. The replica then
// lacks as many of its master's writes, but reports the same offset. With `use-rsid-psync yes`, which cannot be set at
// run time, every write carries a replication ID, and a mismatch causes a full sync.
// See https://github.com/apache/kvrocks/pull/538.

import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { isRejected } from '../../sockets/is-rejected.ts';
import { parseFields, type RoleReader } from './role-reader.ts';

/** Has the length of a replication ID of Kvrocks, which never contains a hyphen. */
const FOREIGN_ID = 'undermoon-probe0';
const FULL_SYNC_REPLY = /wrong replication id of the last log|please use fullsync/;

/** `unknown` if a server did not reply, so that the check must be repeated. */
type Safety = 'safe' | 'unknown' | { readonly reason: string };

/** Keeps a Kvrocks replica from following its master, and from counting as in sync, if it could skip writes. */
export class KvrocksGuard {
  /** Why the replica cannot replicate safely, and what to do. `undefined` if no such reason is known. */
  blockReason: string | undefined;
  readonly #client: RedisControlClient;
  readonly #createClient: (address: NodeAddress) => RedisControlClient;
  readonly #server: Pick<RoleReader, 'isKvrocks'>;
  /** True once both ends of the current replication link were found to have `use-rsid-psync yes`. */
  #isLinkVerified = false;

  constructor(
    client: RedisControlClient,
    server: Pick<RoleReader, 'isKvrocks'>,
    createClient: (address: NodeAddress) => RedisControlClient,
  ) {
    this.#client = client;
    this.#server = server;
    this.#createClient = createClient;
  }

  /** True if the server is not Kvrocks, or if both ends of its replication link compare replication IDs. */
  get isOffsetReliable(): boolean {
    return this.#server.isKvrocks === false || this.#isLinkVerified;
  }

  /** Called for a new connection, which may lead to a restarted server. */
  forget(): void {
    this.#isLinkVerified = false;
  }

  /**
   * Verifies each new link of a replica, since Kvrocks also connects by itself, for example after a restart.
   * @param master The assigned master, or `null` if the server is not a replica.
   */
  async refresh(master: NodeAddress | null, isLinked: boolean): Promise<void> {
    if (master === null || this.#server.isKvrocks === false) this.blockReason = undefined;
    if (master === null || !isLinked) this.#isLinkVerified = false;
    else if (!this.isOffsetReliable) {
      this.#isLinkVerified = await this.#check(master, (link) => this.#checkSettings(link));
    }
  }

  /** Checks whether the server would get all data of `master` if it followed it now. */
  async checkMaster(master: NodeAddress): Promise<boolean> {
    if (this.#server.isKvrocks === false) return true;
    return this.#check(master, async (link) => {
      const safety = await this.#checkSettings(link);
      return safety === 'safe' ? this.#checkLog(link) : safety;
    });
  }

  /**
   * Runs `check` on a temporary connection to the master, and updates `blockReason`. Resolves to true if it is safe.
   */
  async #check(
    master: NodeAddress,
    check: (link: RedisControlClient) => Promise<Safety>,
  ): Promise<boolean> {
    // The kind of server is not known yet.
    if (this.#server.isKvrocks === null) return false;
    const link = this.#createClient(master);
    const safety = await check(link);
    link.destroy();
    if (safety !== 'unknown') this.blockReason = safety === 'safe' ? undefined : safety.reason;
    return safety === 'safe';
  }

  async #checkSettings(master: RedisControlClient): Promise<Safety> {
    const command = ['CONFIG', 'GET', 'use-rsid-psync'];
    const own = judgeSetting(this.#client.address, await this.#client.request(command));
    return own === 'safe' ? judgeSetting(master.address, await master.call(command)) : own;
  }

  /**
   * A master compares IDs only where its write-ahead log has one, which it does not for writes from before the setting
   * was enabled. So this requests the replica's next write with a foreign ID, which the master must reject.
   */
  async #checkLog(master: RedisControlClient): Promise<Safety> {
    const fields = parseFields(await this.#client.request(['INFO', 'replication']));
    const offset = Number(fields.get('master_repl_offset'));
    if (!Number.isSafeInteger(offset)) return 'unknown';
    const reply = await master.request(['PSYNC', FOREIGN_ID, `${offset + 1}`]);
    if (reply.ok) {
      return {
        reason: `Kvrocks ${master.address} has no replication ID for sequence number ${offset}, so its replica could skip writes; restart it once with "rocksdb.wal_ttl_seconds 1" to drop its old write-ahead log`,
      };
    }
    if (!isRejected(reply)) return 'unknown';
    if (FULL_SYNC_REPLY.test(reply.message)) return 'safe';
    return { reason: `Kvrocks ${master.address} rejects PSYNC: ${reply.message}` };
  }
}

function judgeSetting(address: string, reply: ControlResult): Safety {
  if (!reply.ok) {
    if (!isRejected(reply)) return 'unknown';
    return { reason: `cannot read use-rsid-psync of Kvrocks ${address}: ${reply.message}` };
  }
  if (reply.value.type === 'array' && getReplyText(reply.value.items[1]) === 'yes') return 'safe';
  return {
    reason: `Kvrocks ${address} does not compare replication IDs, so a replica could skip writes; restart it with "use-rsid-psync yes"`,
  };
}
