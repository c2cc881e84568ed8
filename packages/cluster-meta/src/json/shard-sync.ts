import type { ShardSync, SyncRequest, SyncState } from '../shard-sync.ts';
import {
  ADDRESS,
  BOOLEAN,
  EPOCH,
  ID,
  namedObject,
  nullable,
  omissible,
  oneOf,
  type JsonCodec,
} from './form.ts';

export const SYNC_STATE: JsonCodec<SyncState> = oneOf([
  'in-sync',
  'lagging',
  'promoting',
  'out-of-sync',
  'untracked',
]);

/** The record of a shard. */
export const SHARD_SYNC_CODEC: JsonCodec<ShardSync> = namedObject<ShardSync>('ShardSync', {
  state: ['state', SYNC_STATE],
  version: ['version', EPOCH],
  requestId: ['request_id', nullable(ID)],
  masterRunId: ['master_run_id', nullable(ID)],
  replicaRunId: ['replica_run_id', nullable(ID)],
  wasLagging: ['was_lagging', omissible(BOOLEAN)],
});

/** A master's request to change that record. */
export const SYNC_REQUEST_CODEC: JsonCodec<SyncRequest> = namedObject<SyncRequest>('SyncRequest', {
  id: ['id', ID],
  kind: ['kind', oneOf(['mark-out-of-sync', 'mark-in-sync', 'lease'])],
  proxy: ['proxy_address', ADDRESS],
  master: ['master', ADDRESS],
  replica: ['replica', ADDRESS],
  version: ['version', EPOCH],
  masterRunId: ['master_run_id', nullable(ID)],
  replicaRunId: ['replica_run_id', nullable(ID)],
});
