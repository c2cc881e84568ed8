import type { BlockedFailover, BlockedReasonCode } from '@undermoon/broker-api';
import type { StoreCommands, StoreStep } from '../state/command.ts';
import { compareText, type StoreState } from '../state/model.ts';
import { findMember, listMasterShards } from '../state/shard.ts';

/** Lists the blocked failovers, sorted by master. */
export function listBlockedFailovers(state: StoreState): BlockedFailover[] {
  const failovers: BlockedFailover[] = [];
  for (const [address, { blocked }] of state.failures) {
    const member = blocked.length === 0 ? null : findMember(state, address);
    if (member === null) continue;
    for (const reason of blocked) {
      const shard = listMasterShards(member).find(({ master }) => master === reason.node);
      const survivor = shard?.replicas[0]?.proxy ?? null;
      const { name: cluster, config } = member.cluster;
      if (shard && (survivor !== null || config.recreateLostShards))
        failovers.push({ address, cluster, survivor, ...reason });
    }
  }
  return failovers.toSorted((left, right) => compareText(left.node, right.node));
}

/** Returns the CLI command that overrides the checks of a failover. */
export function formatForceCommand({ address, node }: StoreCommands['failover']): string {
  return `undermoon proxy failover ${address}${node === null ? '' : ` --node ${node}`} --force`;
}

/** Rejects a failover that `command` would force. */
export function block(
  state: StoreState,
  reason: BlockedReasonCode,
  message: string,
  command: string,
): StoreStep {
  return {
    state,
    events: [],
    outcome: { ok: false, code: 'FAILOVER_BLOCKED', message, reason, command },
  };
}
