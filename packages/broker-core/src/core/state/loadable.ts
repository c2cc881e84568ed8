import { metaStoreSchema, metaStoreToJson, type TimelineEvent } from '@undermoon/broker-api';
import { parsePayloadText } from '@undermoon/broker-api/internal';
import { getErrorMessage } from '@undermoon/runtime';
import { storeViolations } from './invariants.ts';
import { emptyStore, type StoreState } from './model.ts';

/**
 * Checks that a broker could load `after` once it is saved. Only the entries that differ from `before` are encoded and
 * parsed, because that is the expensive part.
 * @returns The reason for which loading would fail, or `null`.
 */
export function findLoadError(before: StoreState, after: StoreState): string | null {
  const changes: Required<StoreState> = {
    globalEpoch: after.globalEpoch,
    enableOrderedProxy: after.enableOrderedProxy,
    failedProxies: after.failedProxies,
    clusters: selectChanged(before.clusters, after.clusters),
    proxies: selectChanged(before.proxies, after.proxies),
    failures: selectChanged(before.failures, after.failures),
    tokens: selectChanged(before.tokens, after.tokens),
    backups: selectChanged(before.backups, after.backups),
    // Loading skips invalid events.
    timeline: undefined,
  };
  try {
    const parsed = reload(changes);
    if (!parsed.ok) return parsed.message;
    const violations = storeViolations(after);
    // Report only new violations. A custom storage may have supplied an inconsistent state, which must not block every
    // failover.
    const known = new Set(violations.length > 0 ? storeViolations(before) : []);
    return violations.find((violation) => !known.has(violation)) ?? null;
  } catch (error) {
    return getErrorMessage(error);
  }
}

/** Returns the events that a broker would load once they are saved. */
export function selectLoadableEvents(timeline: readonly TimelineEvent[]): readonly TimelineEvent[] {
  if (timeline.length === 0) return timeline;
  const parsed = reload({ ...emptyStore(false), timeline });
  return parsed.ok ? (parsed.value.timeline ?? []) : [];
}

function reload(state: StoreState) {
  return parsePayloadText(metaStoreSchema, JSON.stringify(metaStoreToJson(state)));
}

function selectChanged<K, V>(before?: ReadonlyMap<K, V>, after?: ReadonlyMap<K, V>): Map<K, V> {
  if (before === after) return new Map();
  return new Map([...(after ?? [])].filter(([key, value]) => before?.get(key) !== value));
}
