import type { Buffer } from 'node:buffer';
import {
  encodeMigrationTask,
  type Epoch,
  type NodeAddress,
  parseEpoch,
  parseMigrationTask,
  parseNodeAddress,
  writeInfoRepl,
} from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { errorReply } from '../protocol/replies.ts';
import { writeNodeSlots } from '../routing/replica-slots.ts';
import type { MasterPosition } from '../node/replication/replication-runner.ts';
import type { ControlCall, ControlState, ReplyTaker } from './control-state.ts';
import { isReady } from './readiness.ts';
import { setCluster, setRepl } from './metadata-commands.ts';
import { wordAt, wordsFrom, writeError } from './command-words.ts';

/** The counters of migrations, in the order of the original undermoon. */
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

/** UMCTL: the commands that coordinators, brokers, operators and other proxies send to a proxy. */
export function executeUmctl(state: ControlState, call: ControlCall): void {
  const { args, writer } = call;
  if (args.length < 2) return writeError(writer, 'Missing sub command');
  const name = wordAt(args, 1)?.toUpperCase();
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
    case 'INFO':
      return writeInfo(state, call);
    case 'INFOREPL':
      return writeReplication(state, writer);
    case 'REPLUSER':
      return tellUser(state, call);
    case 'SERVE':
      return serveAnyway(state, call);
    case 'LEASE':
      return renewLease(state, call);
    case 'LEAVE':
      state.lease.onLeave();
      writer.simple('OK');
      return;
    case 'WITNESS':
      writer.integer(newestEpoch(state));
      return;
    case 'INFOMGR':
      return writeFinished(state, writer);
    case 'MOVES':
      writer.bulk(state.mover.lines().join('\n'));
      return;
    case 'NODESLOTS':
      return writeNodeSlots(writer, state.metadata);
    case 'LISTCLUSTER':
      writer.array(1).bulk(state.table.clusterName ?? '');
      return;
    case 'STATS':
      return writeStats(writer);
    case 'SHUTDOWN':
      return shutDown(state, writer);
    case 'CANCELMGR':
      return cancelMigration(state, call);
    case 'PRECHECK':
    case 'PRESWITCH':
    case 'FINALSWITCH':
      return refuseSwitch(call);
    default:
      writeError(writer, 'Invalid sub command');
  }
}

/**
 * A coordinator's ping, which also renews the lease. The reply is a token that the coordinator sends with the next
 * ping, so that both count from the same moment.
 */
function renewLease({ lease }: ControlState, { args, writer }: ControlCall): void {
  const words = wordsFrom(args, 2);
  const token = typeof words === 'number' ? null : lease.onLease(words);
  if (token === null)
    writeError(writer, 'ERR the words are <token> <ms> [<epoch>] [ALONE] [DOWN <slots>]');
  else writer.integer(token);
}

/** The highest epoch that this proxy knows. It gets the roles of its servers first, and may take over from then on. */
export function newestEpoch({ table, replicationEpoch }: ControlState): Epoch {
  return replicationEpoch > table.epoch ? replicationEpoch : table.epoch;
}

/**
 * The epoch of the newest metadata about the use of a server; null: it is free. News about free servers have later epochs than the
 * cluster that they have left, whose proxies may still need something from them.
 */
function epochOfUse(state: ControlState, node: NodeAddress): Epoch | null {
  const known = state.replication.statuses().find(({ wanted }) => wanted.nodeAddress === node);
  return known?.wanted.clusterName === null ? null : newestEpoch(state);
}

/**
 * Another proxy has taken this master over by metadata of this epoch, so it is given up for good. `taker` gets up to
 * where its successor has to copy it; an empty list if there is nothing to copy.
 */
export function yieldMaster(
  state: ControlState,
  args: readonly Buffer[],
  taker: ReplyTaker,
): Buffer | null {
  const [, , epochWord = '', masterWord = '', ...more] = args.map(String);
  const [epoch, master] = [parseEpoch(epochWord), parseNodeAddress(masterWord)];
  if (epoch === null || master === null || more.length > 0) {
    return errorReply('ERR the words are <epoch> <master>');
  }
  const known = epochOfUse(state, master);
  if (known !== null && known > epoch) return errorReply('OLD_EPOCH');
  const nodes = state.replication.statuses().map(({ wanted }) => wanted.nodeAddress);
  if (!nodes.includes(master)) return new RespWriter().array(0).take();
  // This never rejects: a master that does not answer is a value.
  void answerYield(state.yielded.yield(master, epoch), taker);
  return null;
}

async function answerYield(yielding: Promise<MasterPosition>, taker: ReplyTaker): Promise<void> {
  const position = await yielding;
  const writer = new RespWriter();
  if (position === 'busy') writer.error('TRYAGAIN the master does not answer yet');
  else if (position === null) writer.array(0);
  else writer.array(2).bulk(position.history).integer(position.offset);
  taker(writer.take());
}

function writeInfo(state: ControlState, { session, writer }: ControlCall): void {
  writer.raw(state.clusterReplies.bytesOf(state.table, 'METADATA', session.protocol));
  writer.bulk('Replication');
  writeReplication(state, writer);
  writer
    .bulk('Migration')
    .array(1)
    .bulk(`name: ${state.table.clusterName ?? ''}`);
}

function writeReplication({ replication }: ControlState, writer: RespWriter): void {
  const backends = replication.statuses().map((status) => ({ ...status.wanted, status }));
  writeInfoRepl(writer, backends);
}

/** Tells with which name and password the replica of a master logs in there; null: as without the proxy. */
function tellUser(state: ControlState, { args, writer }: ControlCall): void {
  const master = parseNodeAddress(wordAt(args, 2) ?? '');
  const replica = parseNodeAddress(wordAt(args, 3) ?? '');
  const isYielded = master !== null && state.yielded.isTaken(master, epochOfUse(state, master));
  const user = master && replica ? state.replication.userOf(master, replica, isYielded) : undefined;
  if (user === undefined) writer.error('LATER this master is not to be followed yet');
  else if (user === null) writer.null();
  else writer.array(2).bulk(user.username).bulk(user.password);
}

/** A person has decided that this master goes on with its data, although its replica may have more. */
function serveAnyway({ options, replication }: ControlState, { args, writer }: ControlCall): void {
  const master = parseNodeAddress(wordAt(args, 2) ?? '');
  if (master === null || !replication.serveAnyway(master)) {
    writeError(writer, 'ERR no such Redis server beside this proxy');
    return;
  }
  options.logger.warn({ node: master }, 'a master is to be served whatever it has lost');
  writer.simple('OK');
}

/** These counters are only kept for tools that expect them, and are always zero. */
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

/** Lists migrations that the broker can complete. */
function writeFinished({ mover }: ControlState, writer: RespWriter): void {
  const tasks = mover.finished();
  writer.array(tasks.length);
  for (const task of tasks) writer.bulk(encodeMigrationTask(task));
}

/** The broker gives up a migration that has this proxy as its source. */
function cancelMigration({ mover }: ControlState, { args, writer }: ControlCall): void {
  const words = wordsFrom(args, 2);
  const task = typeof words === 'number' ? null : parseMigrationTask(words.join(' '));
  if (task === null || !task.ok) return writeError(writer, 'failed to parse the migration');
  const answer = mover.cancel(task.value);
  if (answer === null) writer.error('TASK_NOT_FOUND');
  else if (answer === 'later') writer.error('TRY_AGAIN');
  else writer.simple(answer.toUpperCase());
}

/** Refuses a migration by an unknown protocol. */
function refuseSwitch({ args, writer }: ControlCall): void {
  const words = wordsFrom(args, 3);
  const task = typeof words === 'number' ? null : parseMigrationTask(words.join(' '));
  if (task === null || !task.ok) {
    return writeError(writer, 'failed to parse migration switch arguments');
  }
  writer.error('TASK_NOT_FOUND');
}
