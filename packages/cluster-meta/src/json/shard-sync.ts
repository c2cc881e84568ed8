import type { ShardSync, SyncRequest, SyncState } from '../shard-sync.ts';
import {
  ADDRESS,
  BOOLEAN,
  EPOCH,
  ID,
  nullable,
  objectOf,
  omissible,
  oneOf,
  readJson,
  type JsonCodec,
  type JsonOutcome,
} from './form.ts';

export const SYNC_STATE: JsonCodec<SyncState> = oneOf([
  'in-sync',
  'lagging',
  'promoting',
  'out-of-sync',
  'untracked',
]);

export const SHARD_SYNC: JsonCodec<ShardSync> = objectOf<ShardSync>({
  state: ['state', SYNC_STATE],
  version: ['version', EPOCH],
  requestId: ['request_id', nullable(ID)],
  masterRunId: ['master_run_id', nullable(ID)],
  replicaRunId: ['replica_run_id', nullable(ID)],
  wasLagging: ['was_lagging', omissible(BOOLEAN)],
});

export const SYNC_REQUEST: JsonCodec<SyncRequest> = objectOf<SyncRequest>({
  id: ['id', ID],
  kind: ['kind', oneOf(['mark-out-of-sync', 'mark-in-sync', 'lease'])],
  proxy: ['proxy_address', ADDRESS],
  master: ['master', ADDRESS],
  replica: ['replica', ADDRESS],
  version: ['version', EPOCH],
  masterRunId: ['master_run_id', nullable(ID)],
  replicaRunId: ['replica_run_id', nullable(ID)],
});

/** Converts the record of a shard to its JSON form. */
export function shardSyncToJson(sync: ShardSync): unknown {
  return SHARD_SYNC.write(sync);
}

/** Parses the record of a shard. An error names the path of the invalid field. */
export function parseShardSyncJson(value: unknown, path = ''): JsonOutcome<ShardSync> {
  return readJson(SHARD_SYNC, value, path);
}

/** Converts a master's request to its JSON form. */
export function syncRequestToJson(request: SyncRequest): unknown {
  return SYNC_REQUEST.write(request);
}

/** Parses a master's request. An error names the path of the invalid field. */
export function parseSyncRequestJson(value: unknown, path = ''): JsonOutcome<SyncRequest> {
  return readJson(SYNC_REQUEST, value, path);
}
