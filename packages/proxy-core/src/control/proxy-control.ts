import type { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import {
  type Durability,
  EPOCH_ZERO,
  type NodeAddress,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { EMPTY_TABLE, type RoutingTable } from '../routing/routing-table.ts';
import { getCachedReply, executeCluster } from './cluster-command.ts';
import { executeConfig } from './config-command.ts';
import { FormerCluster } from './former-cluster.ts';
import { executeInfo } from './proxy-info.ts';
import { isHealthy } from './readiness.ts';
import { executeRole } from './role-command.ts';
import { executeUmctl, getNewestEpoch, yieldMaster } from './umctl-command.ts';
import { writeError, decodeArg } from './command-args.ts';
import { handleFetch, handleMigrationCommand, isMigrationCommand } from './migration-commands.ts';
import { getMasterUse } from '../node/replication/key-origin.ts';
import { ClusterReplies } from './cluster-replies.ts';
import type {
  ControlCall,
  ControlSession,
  ControlState,
  ProxyControlOptions,
  ReplicationSettings,
  ReplyCallback,
} from './control-state.ts';
import { EMPTY_RESPONSE, type LoopResponse, type LoopRequest } from '../session/loop-request.ts';
import { SlotMigrator } from '../node/slot-migrator.ts';
import { AwaitedMasters, type AwaitedMastersOptions } from '../node/lease/awaited-masters.ts';
import { YieldedMasters, type YieldedMastersOptions } from '../node/lease/yielded-masters.ts';
import { LeaseKeeper } from '../node/lease/lease-keeper.ts';
import { listPartners } from '../node/replication/witness.ts';
import { ProxyCalls } from '../node/replication/proxy-calls.ts';
import { ReplicaRoutes } from '../node/replication/replica-routes.ts';
import { ReplicationRunner } from '../node/replication/replication-runner.ts';

const DEFAULT_REPLICATION: ReplicationSettings = {
  checkIntervalMs: 1000,
  connectTimeoutMs: 1000,
  commandTimeoutMs: 1000,
  retryMinMs: 50,
  credentials: null,
  waitMs: 1500,
  ackTimeoutMs: 3000,
  localNodesMax: 64,
};

/**
 * Replies of at least this size are deferred and written in parts, interleaved with those of other clients, because
 * all clients may request them at once.
 */
const DEFERRED_REPLY_BYTES_MIN = 32_768;

/** Time that a stopping proxy waits for the reply to UMCTL LEAVE. */
const LEAVE_TIMEOUT_MS = 300;

/**
 * The control plane of a proxy: its metadata, the roles of its Redis servers, and the commands that read or change
 * them.
 */
export interface ProxyControl {
  readonly table: RoutingTable;
  /**
   * Registers a listener for new routing tables. It is called during SETCLUSTER, before the reply is sent, and
   * whenever the set of slots readable from replicas changes.
   */
  onTableChange(listener: (table: RoutingTable) => void): void;
  /** True if the proxy is ready and each local server is a master or a connected replica. */
  readonly isHealthy: boolean;
  start(): void;
  /** Notifies the proxies of the local replicas' masters, then stops monitoring. The servers keep their roles. */
  close(): Promise<void>;
  destroy(): void;
  /**
   * Starts UMCTL, CLUSTER, CONFIG or INFO; `args[0]` is the command name. Reply buffers are shared and must not be
   * modified.
   * @returns The reply, or `null` if it is large or needs I/O. In that case `callback` receives it once, in a later
   * event loop turn.
   */
  begin(args: readonly Buffer[], session: ControlSession, callback: ReplyCallback): Buffer | null;
  /** Runs a command that needs no I/O, and writes exactly one reply. */
  execute(args: readonly Buffer[], session: ControlSession, writer: RespWriter): void;
}

/** Creates the control plane. It has no metadata yet and is idle until `start` is called. */
export function createProxyControl(options: ProxyControlOptions): ProxyControl {
  const listeners: ((table: RoutingTable) => void)[] = [];
  const { state, routes, watchers } = createState(options, (table) => {
    for (const listener of listeners) listener(table);
  });
  const { replication, lease, migrator } = state;
  const stop = (): void => {
    for (const part of [lease, migrator, routes, replication, ...watchers]) part.stop();
  };
  return {
    get table() {
      return state.table;
    },
    get isHealthy() {
      return isHealthy(state);
    },
    onTableChange(listener) {
      listeners.push(listener);
    },
    start() {
      replication.start();
      routes.start();
    },
    async close() {
      await announceLeave(state);
      stop();
    },
    destroy: stop,
    begin(args, session, callback) {
      return begin(state, args, session, callback);
    },
    execute(args, session, writer) {
      execute(state, { args, session, writer });
    },
  };
}

function createState(
  options: ProxyControlOptions,
  onTable: (table: RoutingTable) => void,
): { state: ControlState; routes: ReplicaRoutes; watchers: readonly { stop(): void }[] } {
  const settings = { ...options, ...DEFAULT_REPLICATION, ...options.replication };
  const { clock } = options;
  const replication = new ReplicationRunner({
    ...settings,
    isWatched: () => lease.isArmed,
    isAlone: () => lease.isAlone,
    ackWaitMs: () => getAckWaitMs(state.metadata.config.durability, settings.ackTimeoutMs),
    onReplicas: () => routes.setSyncedReplicas(replication.replicas()),
    onRuns: () => republish(),
    useOf: (master, freeUntil) => getMasterUse(state, master, freeUntil),
    onAwaited: () => republish(),
    view: () => lease.viewAt(getNewestEpoch(state)),
  });
  let latest = EMPTY_TABLE;
  const publish = (table: RoutingTable): void => {
    latest = table;
    const masters = new Set([...replication.awaited(), ...yielded.under(table.epoch)]);
    const served = { ...awaited.tableOf(table, masters), runs: replication.runs() };
    onTable(migrator.buildRoutes({ ...served, formerPeer: former.member }));
  };
  const migrator = createMigrator(settings, replication, () => {
    state.table = migrator.applyProgress(state.metadata);
    publish(latest);
  });
  // No client is served before the first metadata, so there is nothing to republish.
  const republish = (): void => {
    if (state.table !== EMPTY_TABLE) publish(latest);
  };
  const { awaited, yielded } = createHandoverTrackers(options, {
    limitMs: () => settings.waitMs + lease.leaseMs,
    fetchPosition: (master) => replication.readPosition(master),
    onChange: republish,
  });
  const routes = new ReplicaRoutes({ ...settings, clock, onTable: publish });
  const former = new FormerCluster(clock, settings.controlCredentials ?? null, republish);
  const lease = createLeaseKeeper(options, replication);
  const state: ControlState = {
    options,
    config: options.config,
    localNodesMax: settings.localNodesMax,
    replication,
    lease,
    migrator,
    yielded,
    clusterReplies: createClusterReplies(options),
    table: EMPTY_TABLE,
    metadata: EMPTY_TABLE,
    replicationEpoch: EPOCH_ZERO,
    isShuttingDown: false,
    setTable(table) {
      state.metadata = table;
      lease.onTable(table);
      migrator.onTable(table);
      former.onTable(table, listPartners(replication.statuses().map(({ desired }) => desired)));
      state.table = migrator.applyProgress(table);
      routes.setTable(table);
    },
    setRoles(entries) {
      replication.apply(entries);
      state.clusterReplies.setRoles(entries);
      routes.setRoles(entries);
      routes.setSyncedReplicas(replication.replicas());
    },
  };
  return { state, routes, watchers: [awaited, former] };
}

/**
 * Sends UMCTL LEAVE to the proxies of the local replicas' masters. The local servers may be stopped next, and a
 * proxy that expects this makes writes wait less long than for an unresponsive replica.
 */
async function announceLeave({ options, replication, table }: ControlState): Promise<void> {
  if (table.config.durability === 'async') return;
  const replicas = replication.statuses().filter(({ desired }) => desired.role === 'replica');
  const proxies = listPartners(replicas.map(({ desired }) => desired));
  const credentials = options.replication?.controlCredentials ?? null;
  const calls = new ProxyCalls(options.clock, LEAVE_TIMEOUT_MS, credentials);
  await Promise.all(proxies.map((proxy) => calls.call(proxy, ['UMCTL', 'LEAVE'])));
  calls.retain([]);
}

function createClusterReplies(options: ProxyControlOptions): ClusterReplies {
  const { announceAddress: address, announceReplicaAddress: replicaAddress, clientHost } = options;
  return new ClusterReplies({ address, replicaAddress, clientHost }, sha1Hex);
}

function createLeaseKeeper(
  options: ProxyControlOptions,
  replication: ReplicationRunner,
): LeaseKeeper {
  return new LeaseKeeper({
    controlCredentials: options.replication?.controlCredentials ?? null,
    ...options,
    permitUntil: options.permitUntil ?? new Float64Array(2),
    statuses: () => replication.statuses(),
  });
}

/**
 * Creates the trackers for masters that are being handed over between proxies. Their clients wait as long as for an
 * unreachable server, plus the time until no other proxy can still hold a lease for that master.
 */
function createHandoverTrackers(
  { clock, logger, queryLoops = replyImmediately }: ProxyControlOptions,
  parts: Pick<YieldedMastersOptions, 'fetchPosition' | 'onChange'> &
    Pick<AwaitedMastersOptions, 'limitMs'>,
): { readonly awaited: AwaitedMasters; readonly yielded: YieldedMasters } {
  const { limitMs, onChange } = parts;
  return {
    awaited: new AwaitedMasters({ clock, limitMs, onLate: onChange }),
    yielded: new YieldedMasters({ ...parts, clock, logger, queryLoops }),
  };
}

/** Returns the time after which writes are acknowledged without the replica, or `null` if writes never wait for it. */
function getAckWaitMs(durability: Durability, timeoutMs: number): number | null {
  if (durability === 'async') return null;
  return durability === 'replicated' ? timeoutMs : Infinity;
}

/** Stands in for the event loops when the control plane runs without any. */
function replyImmediately(_request: LoopRequest, callback: (response: LoopResponse) => void): void {
  callback(EMPTY_RESPONSE);
}

function createMigrator(
  options: ProxyControlOptions & ReplicationSettings,
  replication: ReplicationRunner,
  onRoutes: () => void,
): SlotMigrator {
  const findDesiredRole = (server: NodeAddress): ReplEntry | undefined =>
    replication.statuses().find(({ desired }) => desired.nodeAddress === server)?.desired;
  return new SlotMigrator({
    ...options,
    queryLoops: options.queryLoops ?? replyImmediately,
    masters: () =>
      replication
        .statuses()
        .filter(({ desired }) => desired.role === 'master')
        .map(({ desired }) => desired.nodeAddress),
    hasReplica: (server) => (findDesiredRole(server)?.peers.length ?? 0) > 0,
    getPartners: (server) =>
      findDesiredRole(server)?.peers.map(({ proxyAddress }) => proxyAddress) ?? [],
    onRoutes,
  });
}

function begin(
  state: ControlState,
  args: readonly Buffer[],
  session: ControlSession,
  onReply: ReplyCallback,
): Buffer | null {
  const name = decodeArg(args, 0)?.toUpperCase();
  const cached = name === 'CLUSTER' ? getCachedReply(state, { args, session }) : null;
  if (cached !== null && cached.length < DEFERRED_REPLY_BYTES_MIN) return cached;
  if (cached !== null) {
    setImmediate(onReply, cached);
    return null;
  }
  if (name === 'UMCTL') {
    if (decodeArg(args, 1)?.toUpperCase() === 'YIELD') return yieldMaster(state, args, onReply);
    if (decodeArg(args, 1) === 'FETCH') {
      void handleFetch(state, args).then(onReply);
      return null;
    }
    if (isMigrationCommand(args)) {
      void handleMigrationCommand(state, args).then(onReply);
      return null;
    }
  }
  const writer = new RespWriter(session.protocol);
  execute(state, { args, session, writer });
  return writer.take();
}

function execute(state: ControlState, call: ControlCall): void {
  call.writer.protocol = call.session.protocol;
  const name = decodeArg(call.args, 0)?.toUpperCase();
  switch (name) {
    case 'UMCTL':
      executeUmctl(state, call);
      break;
    case 'CLUSTER':
      executeCluster(state, call);
      break;
    case 'CONFIG':
      executeConfig(state, call);
      break;
    case 'INFO':
      executeInfo(state, call);
      break;
    case 'ROLE':
      executeRole(state, call);
      break;
    default:
      writeError(call.writer, `ERR unknown command '${name ?? ''}'`);
  }
}

function sha1Hex(text: string): string {
  return hash('sha1', text);
}
