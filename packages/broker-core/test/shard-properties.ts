import assert from 'node:assert/strict';
import { getSyncState } from '@undermoon/cluster-meta';
import type { StoreCommand } from '../src/core/state/command.ts';
import type { StoreState } from '../src/core/state/model.ts';
import { isPromoting, listInSyncReplicas } from '../src/core/state/shard-record.ts';
import { hasServer } from '../src/core/state/shape.ts';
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

/** Checks that a command other than a forced failover gives up no copy that a cluster of shards needs. */
export function checkCopies(before: StoreState, after: StoreState, command: StoreCommand): void {
  if (command.kind === 'sync-shards' || ('isForced' in command && command.isForced)) return;
  for (const [name, cluster] of after.clusters) {
    const shards = listShards(cluster);
    const used = new Set(
      cluster.shards.flatMap(({ servers }) => servers.map(({ address }) => address)),
    );
    for (const was of listShards(before.clusters.get(name)!).filter(({ hasSlots }) => hasSlots)) {
      const where: string = `shard ${was.id} after ${command.kind}`;
      const now = shards.find(({ id }) => id === was.id);
      assert(now !== undefined, `no ${where}`);
      // Without a record, a failover replaces the old master at once.
      assert(!was.sync.isTracked || hasServer(now, was.master), `the master has left ${where}`);
      const isVouched = ({ sync }: Shard, address: string): boolean =>
        sync.inSync.some(({ node }) => node === address);
      const isPromoted = now.master !== was.master;
      assert(
        !isPromoted || !was.sync.isTracked || isVouched(was, now.master),
        `a stale master in ${where}`,
      );
      assert(
        now.sync.inSync.every(({ node }) => node === was.master || isVouched(was, node)),
        `the record has grown in ${where}`,
      );
      const left = was.servers.filter(({ address }) => !hasServer(now, address));
      if (left.length > 0) {
        assert(!isPromoting(was), `a server has left the promoting ${where}`);
        const planned = cluster.plannedShards?.find(({ id }) => id === was.id);
        const needed = Math.min(
          listInSyncReplicas(was).length,
          (planned?.servers.length ?? cluster.replicas + 1) - 1,
        );
        assert(listInSyncReplicas(now).length >= needed, `too few replicas in ${where}`);
      }
      const { formerReplica } = was;
      const isTaken = formerReplica && used.has(formerReplica) && !hasServer(now, formerReplica);
      assert(!isTaken, `another shard has the former replica of ${where}`);
    }
  }
}
