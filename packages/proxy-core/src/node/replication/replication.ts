import {
  hostOf,
  portOf,
  type NodeAddress,
  type ReplEntry,
  type ReplPeer,
} from '@undermoon/cluster-meta';
import { textOf, type RespValue } from '@undermoon/resp';
import { unreachable } from '@undermoon/runtime';
import type { ObservedRole, ReplicaLink, SeenReplica } from '../../stats/observed-role.ts';

export type { ObservedRole, ReplicaLink };

/** What a Redis server has to be told now. */
export type ReplicationAction =
  | { readonly kind: 'none' }
  | { readonly kind: 'promote' }
  | { readonly kind: 'follow'; readonly host: string; readonly port: number };

/** How the role of a Redis server compares with the role that it should have. */
export type ReplicationHealth =
  | 'ok'
  | 'unreachable'
  | 'unknown'
  | 'wrong-role'
  | 'wrong-master'
  | 'link-down'
  | 'no-master-named'
  /**
   * The master was restarted without the data of its replica. `healthOf` never returns this, because ROLE does not
   * show it.
   */
  | 'data-loss';

export const NOT_OBSERVED: ObservedRole = { kind: 'unknown', reason: 'not asked yet' };

export function parseRoleReply(reply: RespValue): ObservedRole {
  if (reply.type === 'error') return { kind: 'unknown', reason: reply.value };
  const items = reply.type === 'array' ? reply.items : [];
  const [kind, second, third, link, offset] = items;
  const kindText = textAt(kind);
  if (kindText === 'master') {
    const followers = third?.type === 'array' ? third.items.map(parseReplica) : [];
    // A copy of slots also follows the server. It listens on no port, and does not count as a replica.
    const replicas = followers.filter(({ port }) => port > 0);
    return { kind: 'master', offset: numberAt(second), replicas };
  }
  if (kindText === 'slave' || kindText === 'replica') {
    return {
      kind: 'replica',
      masterHost: textAt(second) ?? '',
      masterPort: numberAt(third),
      link: parseLink(textAt(link)),
      offset: numberAt(offset),
    };
  }
  return { kind: 'unknown', reason: 'ROLE named neither a master nor a replica' };
}

function parseReplica(reply: RespValue): SeenReplica {
  const [host, port, offset] = reply.type === 'array' ? reply.items : [];
  return { host: textAt(host) ?? '', port: numberAt(port), offset: numberAt(offset) };
}

function textAt(value: RespValue | undefined): string | null {
  return value === undefined ? null : textOf(value);
}

function numberAt(value: RespValue | undefined): number {
  const number = Number(textAt(value) ?? -1);
  return Number.isSafeInteger(number) ? number : -1;
}

const LINKS: readonly ReplicaLink[] = ['connected', 'connect', 'connecting', 'sync', 'handshake'];

/** If a future version of Redis reports another state, that does not count as connected. */
function parseLink(text: string | null): ReplicaLink {
  return LINKS.find((link) => link === text) ?? 'none';
}

/** The master that a replica has to follow. As in the original undermoon, it is the first peer. */
export function masterOf(wanted: ReplEntry): ReplPeer | null {
  return wanted.role === 'replica' ? (wanted.peers[0] ?? null) : null;
}

/**
 * Returns what gives a server the role that it should have. If a server cannot tell its role, the command is sent
 * each time. It has no effect on a server that has this role already.
 */
export function nextAction(wanted: ReplEntry, observed: ObservedRole): ReplicationAction {
  const health = healthOf(wanted, observed);
  switch (health) {
    case 'ok':
    case 'link-down':
    case 'data-loss':
    case 'unreachable':
    case 'no-master-named':
      return { kind: 'none' };
    case 'unknown':
    case 'wrong-role':
    case 'wrong-master':
      return demandedAction(wanted);
    default:
      return unreachable(health);
  }
}

function demandedAction(wanted: ReplEntry): ReplicationAction {
  if (wanted.role === 'master') return { kind: 'promote' };
  const master = masterOf(wanted);
  if (master === null) return { kind: 'none' };
  return { kind: 'follow', host: hostOf(master.nodeAddress), port: portOf(master.nodeAddress) };
}

export function healthOf(wanted: ReplEntry, observed: ObservedRole): ReplicationHealth {
  if (observed.kind === 'unreachable') return 'unreachable';
  const master = masterOf(wanted);
  if (wanted.role === 'replica' && master === null) return 'no-master-named';
  if (observed.kind === 'unknown') return 'unknown';
  if (observed.kind !== wanted.role) return 'wrong-role';
  if (observed.kind === 'master' || master === null) return 'ok';
  if (!isFollowing(observed, master.nodeAddress)) return 'wrong-master';
  return observed.link === 'connected' ? 'ok' : 'link-down';
}

export function isFollowing(
  observed: Extract<ObservedRole, { kind: 'replica' }>,
  address: NodeAddress,
): boolean {
  return observed.masterHost === hostOf(address) && observed.masterPort === portOf(address);
}

/** The words of the command. Servers that do not know REPLICAOF get `SLAVEOF`. */
export function actionWords(
  action: Exclude<ReplicationAction, { kind: 'none' }>,
  command: 'REPLICAOF' | 'SLAVEOF',
): readonly string[] {
  return action.kind === 'promote'
    ? [command, 'NO', 'ONE']
    : [command, action.host, String(action.port)];
}
