import { metaStoreSchema, metaStoreToJson, parsePayload } from '@undermoon/broker-api';
import {
  chooseMetaStoreVersion,
  getMetaStoreVersion,
  META_STORE_VERSIONS,
} from '@undermoon/broker-api/internal';
import { done, rejected, type StoreError, type StoreStep } from './command.ts';
import { FORCED_EPOCH_MAX } from './epoch.ts';
import { storeViolations } from './invariants.ts';
import type { StoreState } from './model.ts';
import { createOutOfSync, mapTrackedShards } from './shard-record.ts';

// A forced epoch keeps growing, and its dumps must stay usable. Loading has no limit, because a restored one grows too.
const RESTORED_EPOCH_MAX = 1.5 * FORCED_EPOCH_MAX;

/** A state parsed from a dump, or the validation error. */
export type LoadedDump = { readonly ok: true; readonly value: StoreState } | StoreError;

/**
 * Parses a dump from decoded JSON. Returns INVALID_META_VERSION for a version or a value of a newer release, and
 * INVALID_BODY for a malformed or inconsistent dump.
 */
export function parseDump(dump: unknown): LoadedDump {
  const version = getMetaStoreVersion(dump);
  const supported = META_STORE_VERSIONS.join(' or ');
  if (version !== null && !META_STORE_VERSIONS.some((each) => each === version)) {
    const message = `version: ${JSON.stringify(version.slice(0, 64))} is not ${supported}`;
    return { ok: false, code: 'INVALID_META_VERSION', message, field: 'version' };
  }
  if (version === null) {
    const message = `version: expected ${supported}`;
    return { ok: false, code: 'INVALID_BODY', message, field: 'version' };
  }
  const parsed = parsePayload(metaStoreSchema, dump);
  if (!parsed.ok)
    return parsed.isUnknownValue ? { ...parsed, code: 'INVALID_META_VERSION' } : parsed;
  const needed = chooseMetaStoreVersion(parsed.value);
  if (version === META_STORE_VERSIONS[0] && version !== needed) {
    const message = `version: expected ${needed}, because ${version} has only chunks and proxies with two servers`;
    return { ok: false, code: 'INVALID_BODY', message, field: 'version' };
  }
  const [violation] = storeViolations(parsed.value);
  if (violation !== undefined) {
    return {
      ok: false,
      code: 'INVALID_BODY',
      message: `the dump is inconsistent: ${violation}`,
    };
  }
  return { ok: true, value: withoutUnregistered(parsed.value) };
}

/**
 * Replaces the entire state, unless the new one has a lower epoch. A master may have gone solo since the dump was taken,
 * so no replica counts as in sync. Epochs and versions stay as they are: only by them can the recovery that follows
 * tell which proxies have newer roles. The timeline is kept, unless the dump has one.
 * @param withTokens Also replaces the tokens. By default they are kept, because the dump may contain revoked ones.
 */
export function restore(state: StoreState, dump: StoreState, withTokens = false): StoreStep {
  const { tokens } = withTokens ? dump : state;
  const store = { ...dump, tokens, timeline: dump.timeline ?? state.timeline };
  const epoch = store.globalEpoch;
  if (epoch < state.globalEpoch) {
    const message = `global_epoch: ${epoch} is below the current ${state.globalEpoch}`;
    return rejected(state, 'EPOCH_SMALLER_THAN_CURRENT', message);
  }
  if (epoch > RESTORED_EPOCH_MAX) {
    const message = `global_epoch: exceeds the maximum of ${RESTORED_EPOCH_MAX}`;
    const outcome = { ok: false, code: 'INVALID_BODY', message, field: 'global_epoch' } as const;
    return { state, events: [], outcome };
  }
  const restored = withoutInSyncReplicas(store);
  // A standby broker receives the same state repeatedly and does not need to persist it again.
  if (epoch === state.globalEpoch && (isSame(state, restored) || isSame(state, store))) {
    return done(state, []);
  }
  return done(restored, [{ kind: 'store-restored', epoch }]);
}

/** Marks every replica of an older state as out of sync and dismisses every witness, because its master may have gone solo since. */
export function withoutInSyncReplicas(state: StoreState): StoreState {
  const clusters = [...state.clusters].map(([name, cluster]) => {
    const reset = mapTrackedShards(cluster, (shard) => {
      // A server may have left its shard since, and have other data by now.
      const { formerlyInSync: _outdated, ...sync } = shard.sync;
      // A recreated master may have served since, and only a cache would rather be emptied again.
      if (sync.witness || (sync.isRecreated && !cluster.config.recreateLostShards))
        return createOutOfSync(sync.version);
      return sync.inSync.length === 0 ? { ...shard, sync } : createOutOfSync(sync.version);
    });
    return [name, reset] as const;
  });
  return { ...state, clusters: new Map(clusters) };
}

function isSame(left: StoreState, right: StoreState): boolean {
  return JSON.stringify(metaStoreToJson(left)) === JSON.stringify(metaStoreToJson(right));
}

// undermoon 0.6.2 accepts failure reports about unregistered addresses, so its dumps can contain them.
function withoutUnregistered(state: StoreState): StoreState {
  const failures = [...state.failures].filter(([address]) => state.proxies.has(address));
  const failed = [...state.failedProxies].filter((address) => state.proxies.has(address));
  return { ...state, failures: new Map(failures), failedProxies: new Set(failed) };
}
