// Kvrocks replicates by RocksDB sequence number. By default, a master continues from whatever number a replica names,
// even if the replica got there with writes of its own: a flush, or the last writes of an old master. The replica then
// lacks as many of its master's writes, but reports the same offset. With `use-rsid-psync yes`, which cannot be set at
// run time, every write carries a replication ID, and a mismatch causes a full sync.
// See https://github.com/apache/kvrocks/pull/538.

import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { isRejected } from '../../sockets/is-rejected.ts';
import { type ObservedRole, parseRoleReply } from './replication.ts';

/** Has the length of a replication ID of Kvrocks, which never contains a hyphen. */
const FOREIGN_ID = 'undermoon-probe0';
const FULL_SYNC_REPLY = /wrong replication id of the last log|please use fullsync/;

type Failure = Extract<ControlResult, { ok: false }>;
/** `unknown` if a server did not reply, so that the check must be repeated. */
type Safety = 'safe' | 'unknown' | { readonly reason: string };

/** Keeps a Kvrocks replica from following its master, and from counting as in sync, if it could skip writes. */
export class KvrocksGuard {
  /** Why the replica cannot replicate safely, and what to do. `undefined` if no such reason is known. */
  blockReason: string | undefined;
  readonly #client: RedisControlClient;
  readonly #createClient: (address: NodeAddress) => RedisControlClient;
  /** `null` until the server has been identified on the current connection. */
  #isKvrocks: boolean | null = null;
  #isLinkVerified = false;

  constructor(
    client: RedisControlClient,
    createClient: (address: NodeAddress) => RedisControlClient,
  ) {
    this.#client = client;
    this.#createClient = createClient;
  }

  /** True if the server is not Kvrocks, or if both ends of its replication link compare replication IDs. */
  get isOffsetReliable(): boolean {
    return this.#isKvrocks === false || this.#isLinkVerified;
  }

  /** Called for a new connection, which may lead to a restarted server. */
  forget(): void {
    this.#isKvrocks = null;
    this.#isLinkVerified = false;
  }

  /** Reads the role of any server. Kvrocks 2.14 crashes if it gets ROLE while it loads the data of a full sync. */
  async readRole(hasRunId: boolean): Promise<ObservedRole> {
    if (hasRunId) this.#isKvrocks ??= false;
    if (this.#isKvrocks === null) {
      const reply = await this.#client.request(['INFO', 'server']);
      if (!reply.ok && !isRejected(reply)) return describeFailure(reply);
      this.#isKvrocks = parseFields(reply).has('kvrocks_version');
    }
    if (this.#isKvrocks) {
      const reply = await this.#client.request(['INFO', 'replication']);
      if (!reply.ok) return describeFailure(reply);
      const fields = parseFields(reply);
      if (fields.get('role') !== 'master') return parseReplicaRole(fields);
    }
    const reply = await this.#client.request(['ROLE']);
    return reply.ok ? parseRoleReply(reply.value) : describeFailure(reply);
  }

  /**
   * Verifies each new link of a replica, since Kvrocks also connects by itself, for example after a restart.
   * @param master The assigned master, or `null` if the server is not a replica.
   */
  async refresh(master: NodeAddress | null, isLinked: boolean): Promise<void> {
    if (master === null || this.#isKvrocks === false) this.blockReason = undefined;
    if (master === null || !isLinked) this.#isLinkVerified = false;
    else if (!this.isOffsetReliable) {
      this.#isLinkVerified = await this.#check(master, (link) => this.#checkSettings(link));
    }
  }

  /** Checks whether the server would get all data of `master` if it followed it now. */
  async mayFollow(master: NodeAddress): Promise<boolean> {
    if (this.#isKvrocks === false) return true;
    return this.#check(master, async (link) => {
      const safety = await this.#checkSettings(link);
      return safety === 'safe' ? this.#checkLog(link) : safety;
    });
  }

  async #check(
    master: NodeAddress,
    check: (link: RedisControlClient) => Promise<Safety>,
  ): Promise<boolean> {
    if (this.#isKvrocks === null) return false;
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

function parseFields(reply: ControlResult): ReadonlyMap<string, string> {
  return parseInfo(reply.ok ? (getReplyText(reply.value) ?? '') : '');
}

/** Parses INFO replication, which is empty while Kvrocks is loading. */
function parseReplicaRole(fields: ReadonlyMap<string, string>): ObservedRole {
  if (!fields.has('role')) return { kind: 'unknown', reason: 'the server is loading its data' };
  const unlinked = fields.get('master_sync_in_progress') === '1' ? 'sync' : 'connecting';
  return {
    kind: 'replica',
    masterHost: fields.get('master_host') ?? '',
    masterPort: Number(fields.get('master_port') ?? -1),
    link: fields.get('master_link_status') === 'up' ? 'connected' : unlinked,
    offset: Number(fields.get('slave_repl_offset') ?? -1),
  };
}

function describeFailure({ code, message }: Failure): ObservedRole {
  return { kind: code === 'ERROR_REPLY' ? 'unknown' : 'unreachable', reason: message };
}
