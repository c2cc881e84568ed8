import type { ClusterName } from '../cluster-name.ts';
import type { Epoch } from '../epoch.ts';
import {
  ADDRESS,
  AMOUNT,
  arrayOf,
  BOOLEAN,
  EPOCH,
  ID,
  nullable,
  objectOf,
  omissible,
  oneOf,
  readJsonText,
  scalar,
  type JsonOutcome,
} from '../json/form.ts';
import { SYNC_REQUEST_CODEC } from '../json/shard-sync.ts';
import { USER_REQUEST_CODEC } from '../json/users.ts';
import type { NodeAddress } from '../node-address.ts';
import type { SyncRequest } from '../shard-sync.ts';
import type { UserRequest } from '../users.ts';

/** How long a proxy holds `UMCTL WATCH` while its heartbeat stays the same, in milliseconds. */
export const HEARTBEAT_WATCH_MS = 20_000;

/** A proxy's reply to `UMCTL HEARTBEAT`, the probe that coordinators send one to five times per second. */
export interface Heartbeat {
  /** Identifies the proxy process. See `SetRepl.bootId`. */
  readonly bootId: string;
  /** The epoch of the current roles if they came with a lease duration, otherwise 0. */
  readonly leaseEpoch: Epoch;
  /** True while a takeover blocks clients. A request is about to follow, so the next probe should be sent soon. */
  readonly isTakingOver: boolean;
  /** Requests for the broker. Each is repeated until new metadata confirms or supersedes it. */
  readonly requests: readonly SyncRequest[];
  readonly servers: readonly ServerHealth[];
  /** The epoch of the last metadata that carried users, or 0. */
  readonly usersEpoch?: Epoch | undefined;
  /** A change to the users. It is repeated until new metadata confirms or supersedes it, or until it times out. */
  readonly userRequest?: UserRequest | undefined;
  /**
   * Set while slots migrate to this proxy: `finished` if `UMCTL INFOMGR` lists a migration that the broker can
   * commit, otherwise `running`.
   */
  readonly incomingMigration?: 'running' | 'finished' | undefined;
  /** The ports that clients use: the cluster port, and then the standalone port if there is one. */
  readonly clientPorts?: readonly number[] | undefined;
  /** Set while the proxy is out of file descriptors: its open file limit, or 0 if that is unknown. */
  readonly exhaustedFileLimit?: number | undefined;
}

/** The cluster that a spare serves, as a coordinator sends it with `UMCTL HEARTBEAT`. */
export interface SpareAssignment {
  /** The epoch of the spare's metadata, by which it ignores a coordinator that is behind. */
  readonly epoch: Epoch;
  /** `null` if the spare is unassigned. */
  readonly clusterName: ClusterName | null;
  /** A member of that cluster that responds, or `null` if there is none. */
  readonly member: NodeAddress | null;
}

/** The health of one Redis server, as seen by its proxy. */
export interface ServerHealth {
  readonly node: NodeAddress;
  /**
   * - `down`: the server does not accept connections, or is a master that is still loading its data set.
   * - `unresponsive`: it accepts connections but does not reply.
   * - `data-loss`: it is a master that restarted without data that its replica may have.
   * - `write-error`: it rejects writes with MISCONF, because it cannot write to its disk.
   */
  readonly problem: 'down' | 'unresponsive' | 'data-loss' | 'write-error' | null;
  /** How long the problem has lasted, or 0 if there is none. It stays at 1 for as long as a full sync may block a replica. */
  readonly downForMs: number;
  /** See `BackendStatus.hasSynced`. */
  readonly hasSynced: boolean;
}

const SERVERS_MAX = 64;

const MILLISECONDS = scalar(
  (value) => (typeof value === 'number' && Number.isFinite(value) && value >= 0 ? value : null),
  'a duration in milliseconds',
);

const SERVER_HEALTH = objectOf<ServerHealth>({
  node: ['node', ADDRESS],
  problem: ['problem', nullable(oneOf(['down', 'unresponsive', 'data-loss', 'write-error']))],
  downForMs: ['down_for_ms', MILLISECONDS],
  hasSynced: ['has_synced', BOOLEAN],
});

const HEARTBEAT = objectOf<Heartbeat>({
  bootId: ['boot_id', ID],
  leaseEpoch: ['lease_epoch', EPOCH],
  isTakingOver: ['taking_over', BOOLEAN],
  requests: ['requests', arrayOf(SYNC_REQUEST_CODEC, SERVERS_MAX)],
  servers: ['servers', arrayOf(SERVER_HEALTH, SERVERS_MAX)],
  usersEpoch: ['users_epoch', omissible(EPOCH)],
  userRequest: ['user_request', omissible(USER_REQUEST_CODEC)],
  incomingMigration: ['incoming_migration', omissible(oneOf(['running', 'finished']))],
  clientPorts: ['client_ports', omissible(arrayOf(AMOUNT, 2))],
  exhaustedFileLimit: ['exhausted_file_limit', omissible(AMOUNT)],
});

/** Encodes the reply to `UMCTL HEARTBEAT`, which is JSON in a bulk string. */
export function encodeHeartbeat(heartbeat: Heartbeat): string {
  return JSON.stringify(HEARTBEAT.write(heartbeat));
}

/** Parses the reply to `UMCTL HEARTBEAT`. Unknown fields are ignored. */
export function parseHeartbeat(text: string): JsonOutcome<Heartbeat> {
  return readJsonText(HEARTBEAT, text);
}
