// The cluster port of a proxy that has only replicas is a master without slots. Clients that visit every master must
// not find the keys of its replicas a second time. A flush still fails, because its sender may not know that the
// masters have moved.
import { argumentIs, COMMAND_ID, type CommandFrame } from '@undermoon/commands';
import type { RespWriter } from '@undermoon/resp';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';
import type { Client } from '../request/context.ts';
import { encodeClientReply } from '../request/encode-reply.ts';
import { isReplicaNode } from '../request/routes.ts';

/** By command id, writes the reply of a server without keys. */
const REPLIES = new Map<number, (writer: RespWriter) => RespWriter>([
  [COMMAND_ID.DBSIZE, (writer) => writer.integer(0)],
  [COMMAND_ID.KEYS, (writer) => writer.array(0)],
  [COMMAND_ID.RANDOMKEY, (writer) => writer.null()],
  [COMMAND_ID.SCAN, (writer) => writer.array(2).bulk('0').array(0)],
]);

/** Returns the reply of an empty master to a command on all keys, or `null` if the command must run as usual. */
export function findEmptyMasterReply(
  client: Client,
  id: number,
  bytes: Uint8Array,
  frame: CommandFrame,
): Buffer | null {
  const { port, isReadonly } = client.session;
  // A client that has sent READONLY asks for the keys of the replicas.
  if (!isReplicaNode(client.context) || port !== 'cluster' || isReadonly) return null;
  // A scan that began before the masters moved must not seem complete.
  if (id === COMMAND_ID.SCAN && !argumentIs('0', bytes, frame, 1)) return null;
  // Another proxy sends these only because it still expects masters here.
  const write = isPeerProxy(client) ? undefined : REPLIES.get(id);
  return write === undefined ? null : encodeClientReply(client, write);
}
