import { getReplyText, parseInfo } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { isRejected } from '../../sockets/is-rejected.ts';
import { type ObservedRole, parseRoleReply } from './replication.ts';

type Failure = Extract<ControlResult, { ok: false }>;

/** Identifies the kind of a server, and reads its role in a way that it supports. */
export class RoleReader {
  /** `null` until the server has been identified on the current connection. */
  isKvrocks: boolean | null = null;
  readonly #client: RedisControlClient;

  constructor(client: RedisControlClient) {
    this.#client = client;
  }

  /** Called for a new connection, which may lead to a restarted server. */
  forget(): void {
    this.isKvrocks = null;
  }

  /**
   * Reads the role. A Kvrocks replica is read with INFO, because Kvrocks 2.14 crashes if it gets ROLE while it loads
   * the data of a full sync. `hasRunId` rules out Kvrocks, which reports no run ID. Never rejects.
   */
  async read(hasRunId: boolean): Promise<ObservedRole> {
    if (hasRunId) this.isKvrocks ??= false;
    if (this.isKvrocks === null) {
      const reply = await this.#client.request(['INFO', 'server']);
      if (!reply.ok && !isRejected(reply)) return describeFailure(reply);
      this.isKvrocks = parseFields(reply).has('kvrocks_version');
    }
    if (this.isKvrocks) {
      const reply = await this.#client.request(['INFO', 'replication']);
      if (!reply.ok) return describeFailure(reply);
      const fields = parseFields(reply);
      if (fields.get('role') !== 'master') return parseReplicaRole(fields);
    }
    const reply = await this.#client.request(['ROLE']);
    return reply.ok ? parseRoleReply(reply.value) : describeFailure(reply);
  }
}

/** Parses a reply to INFO. A failure has no fields. */
export function parseFields(reply: ControlResult): ReadonlyMap<string, string> {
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
