import assert from 'node:assert/strict';
import { getSyncState } from '@undermoon/cluster-meta';
import type { StoreState } from '../src/core/state/model.ts';
import { listShards, type Shard } from '../src/core/state/shard.ts';
import { allowsPromotion, type StoreAction } from './command-arbitrary.ts';

/** Checks what one action did to the roles and records of the shards that have slots. */
export function checkShardRecords(
  before: StoreState,
  after: StoreState,
  action: StoreAction,
): void {
  for (const [name, cluster] of after.clusters) {
    const old = before.clusters.get(name);
    if (old === undefined || old === cluster) continue;
    const shards = listShards(cluster);
    for (const was of listShards(old).filter(({ hasSlots }) => hasSlots)) {
      const now = shards.find(({ id }) => id === was.id);
      assert(
        now !== undefined && was.servers.some(({ address }) => address === now.master),
        `the shard of ${was.master} has lost both servers`,
      );
      checkShard(was, now, action);
    }
  }
}

function checkShard(was: Shard, now: Shard, action: StoreAction): void {
  const where = `${was.master} (${getSyncState(was.sync)}) after ${JSON.stringify(action)}`;
  const scenario = 'scenario' in action ? action.scenario : null;
  const isForced = scenario === 'forced' && action.kind !== 'drain-now';
  const isPromoted = now.master !== was.master;
  if (isPromoted && !isForced) {
    assert(scenario !== null && allowsPromotion(scenario), `promoted: ${where}`);
    assert(
      scenario === 'by 0.6' || getSyncState(was.sync) !== 'out-of-sync',
      `out of sync: ${where}`,
    );
  }
  const isReplaced =
    now.replicas[0]?.address !== (isPromoted ? was.master : was.replicas[0]?.address);
  if (isReplaced) {
    assert(
      ['out-of-sync', 'untracked'].includes(getSyncState(now.sync)),
      `empty replica: ${where}`,
    );
    const isKept = getSyncState(was.sync) === 'promoting' && !isPromoted && !isForced;
    assert(!isKept, `the old master was replaced: ${where}`);
  }
  if (getSyncState(now.sync) === 'in-sync' && now.sync !== was.sync) {
    assert.equal(action.kind, 'sync-some', `in sync without a request: ${where}`);
  }
  if (getSyncState(now.sync) === 'lagging') {
    assert(
      ['in-sync', 'lagging'].includes(getSyncState(was.sync)),
      `lease while out of sync: ${where}`,
    );
  }
  const isChanged = isPromoted || isReplaced || now.sync !== was.sync;
  if (isChanged && getSyncState(was.sync) !== 'untracked') {
    assert(now.sync.version > was.sync.version, `same version: ${where}`);
  }
}
