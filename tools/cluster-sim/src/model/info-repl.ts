import type { NodeAddress } from '@undermoon/cluster-meta';
import { historyWord, type History } from '@undermoon/proxy-core/internal/node/replication/history';
import type { ObservedRole } from '@undermoon/proxy-core/internal/node/replication/replication';
import type { RespValue } from '@undermoon/resp';

/** What a proxy says of a server beside it. */
export interface ServerStatus {
  readonly node: NodeAddress;
  readonly role: 'master' | 'replica';
  readonly peer: { readonly nodeAddress: NodeAddress; readonly proxyAddress: NodeAddress } | null;
  readonly missedMs: number;
  readonly copiedMs: number | null;
  readonly isFollowing: boolean;
  readonly observedRole: ObservedRole['kind'];
  readonly keyCount: number;
  readonly history: History;
  readonly isLost: boolean;
  readonly isOutdone: boolean;
}

/** The reply to UMCTL INFOREPL, as far as other proxies read it. */
export function infoReplOf(statuses: readonly ServerStatus[]): RespValue {
  return listOf(
    statuses.map(({ node, role, peer, missedMs, copiedMs, keyCount, history, observedRole }) => {
      const other = role === 'master' ? 'replica' : 'master';
      const lines = [
        `role:${role}`,
        `node_address:${node}`,
        ...(peer === null ? [] : [`${other}:${peer.nodeAddress}@${peer.proxyAddress}`]),
        `observed_role:${observedRole}`,
        `missed_ms:${Math.round(missedMs)}`,
        `copied_ms:${copiedMs === null ? -1 : Math.round(copiedMs)}`,
        `keys:${keyCount}`,
        'keys_ms:0',
        `history:${historyWord(history)}`,
      ];
      return listOf(lines.map((value): RespValue => ({ type: 'simple', value })));
    }),
  );
}

function listOf(items: readonly RespValue[]): RespValue {
  return { type: 'array', items: [...items] };
}
