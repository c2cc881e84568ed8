import {
  getSyncState,
  type InSyncReplica,
  type ShardSync,
  type SyncRequest,
  type SyncState,
  type Witness,
} from '../shard-sync.ts';
import {
  ADDRESS,
  arrayOf,
  BOOLEAN,
  EPOCH,
  ID,
  named,
  nullable,
  omissible,
  oneOf,
  scalar,
  storedObjectOf,
  type JsonCodec,
} from './form.ts';

export const SYNC_STATE: JsonCodec<SyncState> = oneOf([
  'in-sync',
  'lagging',
  'promoting',
  'out-of-sync',
  'untracked',
]);

/** Two replicas, and one more while a server is being moved. */
const IN_SYNC_MAX = 3;
const BROKER_LEASE_MS_MAX = 86_400_000;

const IN_SYNC = arrayOf(
  storedObjectOf<InSyncReplica>({ node: ['node', ADDRESS], runId: ['run_id', nullable(ID)] }),
  IN_SYNC_MAX,
);

const BROKER_LEASE_MS = scalar(
  (value) =>
    typeof value === 'number' && value >= 0 && value <= BROKER_LEASE_MS_MAX ? value : null,
  'a duration of at most a day in milliseconds',
  { type: 'number', minimum: 0, maximum: BROKER_LEASE_MS_MAX },
);

const WITNESS = storedObjectOf<Witness>({
  node: ['node', ADDRESS],
  proxy: ['proxy_address', ADDRESS],
});

const RECORD = named(
  'ShardSync',
  storedObjectOf<Omit<ShardSync, 'isTracked'> & { state: SyncState }>({
    state: ['state', SYNC_STATE],
    version: ['version', EPOCH],
    term: ['term', EPOCH],
    requestId: ['request_id', nullable(ID)],
    masterRunId: ['master_run_id', nullable(ID)],
    inSync: ['in_sync', IN_SYNC],
    brokerLeaseMs: ['broker_lease_ms', BROKER_LEASE_MS],
    formerlyInSync: ['formerly_in_sync', omissible(arrayOf(ADDRESS, IN_SYNC_MAX + 1))],
    witness: ['witness', omissible(WITNESS)],
    isWitnessed: ['witnessed', omissible(BOOLEAN)],
    isRecreated: ['recreated', omissible(BOOLEAN)],
    isNew: ['new', omissible(BOOLEAN)],
    hasFormerReplica: ['former_replica', omissible(BOOLEAN)],
  }),
);

/** The record of a shard. Its `state` saves other readers from deriving it; here it matters only if it is `untracked`. */
export const SHARD_SYNC_CODEC: JsonCodec<ShardSync> = {
  ...RECORD,
  read: (value) => {
    const { state, ...fields } = RECORD.read(value);
    return { isTracked: state !== 'untracked', ...fields };
  },
  write: (sync) => RECORD.write({ ...sync, state: getSyncState(sync) }),
};

/** A master's request to change that record. */
export const SYNC_REQUEST_CODEC: JsonCodec<SyncRequest> = named(
  'SyncRequest',
  storedObjectOf<SyncRequest>({
    id: ['id', ID],
    proxy: ['proxy_address', ADDRESS],
    master: ['master', ADDRESS],
    version: ['version', EPOCH],
    masterRunId: ['master_run_id', nullable(ID)],
    inSync: ['in_sync', IN_SYNC],
    brokerLeaseMs: ['broker_lease_ms', BROKER_LEASE_MS],
    isWitnessed: ['witnessed', omissible(BOOLEAN)],
    successor: ['successor', omissible(ADDRESS)],
    isCleanRestart: ['clean_restart', omissible(BOOLEAN)],
  }),
);
