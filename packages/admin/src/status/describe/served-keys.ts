// While slots migrate, their keys are on two masters: first as a growing copy at the destination, and then at the source
// until it has deleted them. No server counts keys by slot, so the copy's size follows from the source's report.
import type { MigrationProgress } from '@undermoon/cluster-meta';

import { findMigrationProgress } from '../../migrations/migration-progress.ts';
import { sum } from '../collect/rates.ts';
import type { NodeStatus, ProxyStatus } from '../snapshot.ts';

const HANDED_OVER = 'handed over';

/**
 * Returns a function that counts the keys in the slots of a master of these proxies. The count is an estimate while a
 * master with slots receives more, and `null` while it deletes the keys of former ones, whose number nobody knows.
 */
export function createKeyCounter(
  proxies: readonly ProxyStatus[],
): (master: NodeStatus) => number | null {
  const reports = proxies.flatMap(({ progress }) => progress);
  const deleting = listDeletingMasters(proxies);
  const migrating = proxies.flatMap(({ nodes }) =>
    nodes.filter((node) => node.migrations.length > 0),
  );
  return ({ address, keyCount, slotCount, migrations }) => {
    const incoming = migrations
      .filter(({ direction }) => direction === 'from')
      .map((each) => ({ ...each, progress: findMigrationProgress(reports, each.node, address) }));
    const copying = incoming.filter(({ progress }) => progress?.state !== HANDED_OVER);
    if (keyCount === null || (copying.length === 0 && !deleting.has(address))) return keyCount;
    if (slotCount === 0 && copying.length === incoming.length) return 0;
    if (deleting.has(address)) return null;
    const copies = copying.map(({ node, slotCount: moving, progress }) => {
      const source = migrating.find((each) => each.address === node);
      return progress && source ? estimateCopies(progress, source, moving) : 0;
    });
    return Math.max(0, Math.round(keyCount - sum(copies)));
  };
}

/** Lists the masters that still have keys of slots which they have handed over, or whose transfer to them was cancelled. */
export function listDeletingMasters(proxies: readonly ProxyStatus[]): ReadonlySet<string> {
  return new Set(
    proxies.flatMap(({ progress, report }) => [
      ...progress.flatMap(({ from, state }) => (state === HANDED_OVER ? from : [])),
      ...(report?.servers ?? []).flatMap(({ address, cleanedKeyCount }) =>
        cleanedKeyCount === undefined ? [] : address,
      ),
    ]),
  );
}

/**
 * The destination has the keys that the scan has sent, and those that clients have created since it began. The scan
 * sends a new key too if it passes it later, which on average it has done for half of its progress.
 */
function estimateCopies(
  { keys, sourceKeys, done }: MigrationProgress,
  source: NodeStatus,
  slotCount: number,
): number {
  if (sourceKeys === 0 || source.keyCount === null) return keys;
  const growth = ((source.keyCount - sourceKeys) * slotCount) / Math.max(1, source.slotCount);
  return keys + growth * (growth > 0 ? 1 - done / 2 : done / 2);
}
