import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { buildRoleCommand, type RoleChange } from './replication.ts';

/** Changes the role of a server with the command that it supports. */
export class RoleChanger {
  /** True while a command is in flight. */
  isChanging = false;
  /** Falls back to SLAVEOF for good once the server has rejected REPLICAOF as unknown. */
  #command: 'REPLICAOF' | 'SLAVEOF' = 'REPLICAOF';

  /** Promotes the server or makes it follow a master, and resolves to its reply. Never rejects. */
  async change(client: RedisControlClient, change: RoleChange): Promise<ControlResult> {
    this.isChanging = true;
    const reply = await client.request(buildRoleCommand(change, this.#command));
    this.isChanging = false;
    const isUnknown = !reply.ok && /^ERR unknown command/i.test(reply.message);
    if (!isUnknown || this.#command === 'SLAVEOF') return reply;
    this.#command = 'SLAVEOF';
    return this.change(client, change);
  }
}
