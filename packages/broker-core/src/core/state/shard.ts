import type { Chunk, ChunkPart, StoredShard } from '@undermoon/broker-api';
import { UNTRACKED, type Epoch, type NodeAddress } from '@undermoon/cluster-meta';
import {
  CHUNK_PARTS,
  getHalf,
  getMasterIndex,
  getPeerIndex,
  isIdle,
  type MemberPosition,
  withEntry,
} from './model.ts';

/** A master and its replica, which serve one part of a chunk, together with their record. */
export interface Shard extends StoredShard {
  readonly part: ChunkPart;
  readonly master: NodeAddress;
  readonly masterProxy: NodeAddress;
  readonly replica: NodeAddress;
  readonly replicaProxy: NodeAddress;
  /** False if the shard has no slots and no incoming migrations, and therefore no data to lose. */
  readonly hasSlots: boolean;
}

export function listShards(chunk: Chunk): Shard[] {
  const { rolePosition, nodeAddresses, proxyAddresses } = chunk;
  return CHUNK_PARTS.map((part) => {
    const master = getMasterIndex(rolePosition, part);
    const replica = getPeerIndex(master);
    return {
      ...chunk.shards[part],
      part,
      master: nodeAddresses[master],
      masterProxy: proxyAddresses[getHalf(master)],
      replica: nodeAddresses[replica],
      replicaProxy: proxyAddresses[getHalf(replica)],
      hasSlots: !isIdle(chunk, part),
    };
  });
}

/** Lists the shards whose master is on the given member. */
export function listMasterShards({ chunk, half }: MemberPosition): Shard[] {
  return listShards(chunk).filter(({ masterProxy }) => masterProxy === chunk.proxyAddresses[half]);
}

/** Creates the record of a shard whose replica may lack any amount of data. */
export function createOutOfSync(version: Epoch, masterRunId: string | null = null): StoredShard {
  return { sync: { ...UNTRACKED, state: 'out-of-sync', version, masterRunId }, leftSyncAt: null };
}

/** Returns the chunk with its lagging replicas marked out of sync, which makes their masters go solo. */
export function endLagging(
  chunk: Chunk,
  version: Epoch,
  parts: readonly ChunkPart[] = CHUNK_PARTS,
): Chunk {
  let next = chunk;
  for (const part of parts) {
    const { sync, leftSyncAt } = chunk.shards[part];
    if (sync.state !== 'lagging') continue;
    const record = { ...createOutOfSync(version, sync.masterRunId), leftSyncAt };
    next = { ...next, shards: withEntry(next.shards, part, record) };
  }
  return next;
}

/** Returns the chunk with the record of each tracked shard replaced. */
export function mapTrackedShards(chunk: Chunk, change: (shard: Shard) => StoredShard): Chunk {
  let { shards } = chunk;
  for (const shard of listShards(chunk)) {
    if (shard.sync.state !== 'untracked') shards = withEntry(shards, shard.part, change(shard));
  }
  return { ...chunk, shards };
}
