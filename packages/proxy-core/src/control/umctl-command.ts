import {
  encodeMigrationTask,
  encodeUserSet,
  encodeUsersInfo,
  parseMigrationTask,
  parseNodeAddress,
  writeInfoRepl,
} from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { getDatabasePrefix, isDatabase } from '../protocol/key-namespace.ts';
import { writeNodeSlots } from '../routing/replica-slots.ts';
import type { ControlCall, ControlState } from './control-state.ts';
import { getAssignmentEpoch, handleHeartbeat } from './failover-commands.ts';
import { writeClusterForSpare } from './spare-routes.ts';
import { writeReport } from './node-report.ts';
import { isReady } from './readiness.ts';
import { setCluster, setRepl } from './metadata-commands.ts';
import { decodeArg, decodeArgs, writeError } from './command-args.ts';

/** The migration counters of undermoon 0.6, in the same order. */
const MIGRATION_COUNTERS: readonly string[] = [
  'migrating_src_redis_conn',
  'migrating_dst_redis_conn',
  'migrating_active_sync_lock_success',
  'migrating_active_sync_lock_failed',
  'migrating_scan_lock_success',
  'migrating_scan_lock_failed',
  'importing_blocking_migration_commands',
  'importing_non_blocking_migration_commands',
  'importing_umsync_lock_success',
  'importing_umsync_lock_failed',
  'importing_umsync_lock_failed_again',
  'importing_umsync_failed',
  'importing_dst_key_existed',
  'importing_dst_key_not_existed',
  'importing_lock_success',
  'importing_lock_failed',
  'importing_resend_exists',
  'importing_resend_exists_failed',
  'importing_lock_loop_retry',
  'importing_src_key_existed',
  'importing_src_key_not_existed',
  'importing_src_failed',
];

/** Executes UMCTL, the admin command that coordinators, brokers, operators and other proxies send to a proxy. */
export function executeUmctl(state: ControlState, call: ControlCall): void {
  const { args, writer } = call;
  if (args.length < 2) return writeError(writer, 'Missing sub command');
  const name = decodeArg(args, 1)?.toUpperCase();
  switch (name) {
    case 'SETCLUSTER':
      return setCluster(state, call);
    case 'SETREPL':
      return setRepl(state, call);
    case 'GETEPOCH':
      writer.integer(state.table.epoch);
      return;
    case 'READY':
      writer.integer(isReady(state) ? 1 : 0);
      return;
    case 'ENDPOINT':
      return writeEndpoint(state, call);
    case 'INFO':
      return writeInfo(state, call);
    case 'INFOREPL':
      return writeReplication(state, writer);
    case 'INFOUSERS':
      return writeUsersInfo(state, writer);
    case 'GETUSERS':
      writer.bulk(encodeUserSet(state.users.stored));
      return;
    case 'GETCLUSTER':
      return writeClusterForSpare(state, call);
    case 'ATTACH':
      return state.slotless.attach(args, writer);
    case 'REPLUSER':
      return writeReplicationUser(state, call);
    case 'SERVE':
      return serveAnyway(state, call);
    case 'HEARTBEAT':
      return handleHeartbeat(state, call);
    case 'INFOMGR':
      return writeFinished(state, writer);
    case 'NODESLOTS':
      return writeNodeSlots(writer, state.metadata);
    case 'LISTCLUSTER':
      writer.array(1).bulk(state.table.clusterName ?? '');
      return;
    case 'DBPREFIX':
      return writeDatabasePrefix(state, call);
    case 'STATS':
      return writeStats(writer);
    case 'REPORT':
      return writeReport(state, writer);
    case 'SHUTDOWN':
      return shutDown(state, writer);
    case 'CANCELMGR':
      return cancelMigration(state, call);
    default:
      writeError(writer, 'Invalid sub command');
  }
}

/**
 * Delays the reply to UMCTL INFOUSERS while Redis settings are being applied or spares are copying the users, because
 * the caller takes it as the confirmation of a change. Returns `null` if there is nothing to wait for.
 */
export function handleInfoUsers(state: ControlState): Promise<Buffer> | null {
  const due = state.replication.listServerSettings().filter(({ isDue }) => isDue);
  const { spares, info } = state.users;
  if (due.length === 0 && !spares.isAnyBehind(info.epoch)) return null;
  const writer = new RespWriter();
  writeUsersInfo(state, writer);
  const applied = due.map((server) => server.apply());
  return Promise.all([...applied, spares.awaitEpoch(info.epoch)]).then(() => writer.take());
}

/** Handles UMCTL ENDPOINT: replies with the standalone address to which the named cluster's clients may move, or null. */
function writeEndpoint(state: ControlState, { args, writer }: ControlCall): void {
  const { clusterName, localNodes } = state.table;
  const isStaying = clusterName === decodeArg(args, 2) && localNodes.length > 0 && isReady(state);
  const address = isStaying ? (state.options.getStandaloneEndpoint?.() ?? null) : null;
  if (address === null) writer.null();
  else writer.bulk(address);
}

function writeDatabasePrefix({ options }: ControlState, { args, writer }: ControlCall): void {
  const text = decodeArg(args, 2) ?? '';
  if (args.length !== 3 || !/^\d+$/.test(text)) return writeError(writer, 'Invalid database');
  const { databaseOptions = { databases: 1, databasesInOneSlot: null } } = options;
  if (!isDatabase(Number(text), databaseOptions)) writer.null();
  else writer.bulk(getDatabasePrefix(Number(text), databaseOptions));
}

function writeInfo(state: ControlState, { session, writer }: ControlCall): void {
  writer.raw(state.clusterReplies.getReply(state.table, 'METADATA', session.protocol));
  writer.bulk('Replication');
  writeReplication(state, writer);
  writer
    .bulk('Migration')
    .array(1)
    .bulk(`name: ${state.table.clusterName ?? ''}`);
}

function writeReplication({ replication }: ControlState, writer: RespWriter): void {
  const backends = replication.statuses().map((status) => ({ ...status.desired, status }));
  writeInfoRepl(writer, backends);
}

function writeUsersInfo({ users, options }: ControlState, writer: RespWriter): void {
  const { hasControlPassword = false } = options;
  writer.bulk(encodeUsersInfo({ ...users.info, hasControlPassword }));
}

/**
 * Handles UMCTL REPLUSER: replies with the credentials that a replica must use for its master, or null if the
 * replica should use its own configuration.
 */
function writeReplicationUser(state: ControlState, { args, writer }: ControlCall): void {
  const master = parseNodeAddress(decodeArg(args, 2) ?? '');
  const replica = parseNodeAddress(decodeArg(args, 3) ?? '');
  const isYielded =
    master !== null && state.yielded.isTaken(master, getAssignmentEpoch(state, master));
  const user =
    master && replica
      ? state.replication.getReplicationUser(master, replica, isYielded)
      : undefined;
  if (user === undefined) writer.error('LATER this master cannot be replicated yet');
  else if (user === null) writer.null();
  else writer.array(2).bulk(user.username).bulk(user.password);
}

/** Handles UMCTL SERVE: an administrator accepts the master's data, even though its replica may have more. */
function serveAnyway({ options, replication }: ControlState, { args, writer }: ControlCall): void {
  const master = parseNodeAddress(decodeArg(args, 2) ?? '');
  if (master === null || !replication.serveAnyway(master)) {
    writeError(writer, 'ERR no such local Redis server');
    return;
  }
  options.logger.warn(
    { node: master },
    'serving master despite possible data loss, as requested by UMCTL SERVE',
  );
  writer.simple('OK');
}

/** These counters exist only for compatibility with existing tools, and are always zero. */
function writeStats(writer: RespWriter): void {
  writer.array(1 + MIGRATION_COUNTERS.length).bulk('# Migration');
  for (const counter of MIGRATION_COUNTERS) writer.bulk(`${counter}: 0`);
}

function shutDown(state: ControlState, writer: RespWriter): void {
  if (state.isShuttingDown) return writeError(writer, 'failed to send shutdown');
  state.isShuttingDown = true;
  writer.simple('OK');
  state.options.onShutdown();
}

/** Lists the migrations that the broker can commit. */
function writeFinished({ migrator }: ControlState, writer: RespWriter): void {
  const tasks = migrator.finished();
  writer.array(tasks.length);
  for (const task of tasks) writer.bulk(encodeMigrationTask(task));
}

/** Handles UMCTL CANCELMGR: the broker cancels a migration that has this proxy as its source. */
function cancelMigration({ migrator }: ControlState, { args, writer }: ControlCall): void {
  const decoded = decodeArgs(args, 2);
  const task = typeof decoded === 'number' ? null : parseMigrationTask(decoded.join(' '));
  if (task === null || !task.ok) return writeError(writer, 'failed to parse the migration');
  const result = migrator.cancel(task.value);
  if (result === null) writer.error('TASK_NOT_FOUND');
  else if (result === 'pending') writer.error('TRY_AGAIN');
  else writer.simple(result.toUpperCase());
}
