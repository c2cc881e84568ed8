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
import { drawnReply, executeCluster } from './cluster-command.ts';
import { executeConfig } from './config-command.ts';
import { FormerCluster } from './former-cluster.ts';
import { executeInfo } from './proxy-info.ts';
import { isWhole } from './readiness.ts';
import { executeRole } from './role-command.ts';
import { executeUmctl, newestEpoch, yieldMaster } from './umctl-command.ts';
import { writeError, wordAt } from './command-words.ts';
import { answerFetch, answerMove, isMoveCommand } from './move-commands.ts';
import { masterUse } from '../node/replication/key-origin.ts';
import { ClusterReplies } from './cluster-replies.ts';
import type {
  ControlCall,
  ControlSession,
  ControlState,
  ProxyControlOptions,
  ReplicationSettings,
  ReplyTaker,
} from './control-state.ts';
import { DONE, type LoopAnswer, type LoopQuestion } from '../session/loop-question.ts';
import { SlotMigrator } from '../node/slot-migrator.ts';
import { AwaitedMasters, type AwaitedMastersOptions } from '../node/lease/awaited-masters.ts';
import { YieldedMasters, type YieldedMastersOptions } from '../node/lease/yielded-masters.ts';
import { LeaseKeeper } from '../node/lease/lease-keeper.ts';
import { partnersOf } from '../node/replication/witness.ts';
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
 * A larger reply leaves in pieces, in turn with those of other clients, because all clients may ask for it at the
 * same moment.
 */
const LATER_BYTES_MIN = 32_768;

/** How long a proxy that stops waits for an answer to its goodbye. */
const GOODBYE_MS = 300;

/** The control side of one proxy: its metadata, the roles of its Redis servers, and the commands about them. */
export interface ProxyControl {
  readonly table: RoutingTable;
  /**
   * Calls the listener with each new table: within SETCLUSTER before the reply is sent, and when other slots can be
   * read from copies.
   */
  onTableChange(listener: (table: RoutingTable) => void): void;
  /** Whether the proxy serves slots, and its servers have all their data. */
  readonly isWhole: boolean;
  start(): void;
  /** Tells the proxies of their masters, and stops watching them. The servers keep their roles. */
  close(): Promise<void>;
  destroy(): void;
  /**
   * Runs UMCTL, CLUSTER, CONFIG or INFO; `args[0]` is the name. Returns the reply. Null: the reply is large, or needs
   * answers from others, and `taker` gets it once in a later turn. The bytes of replies are shared, so they must
   * never be changed.
   */
  begin(args: readonly Buffer[], session: ControlSession, taker: ReplyTaker): Buffer | null;
  /** Runs a command that needs no answers from others, and writes exactly one reply. */
  execute(args: readonly Buffer[], session: ControlSession, writer: RespWriter): void;
}

/** Creates the control side. It has no metadata yet, and does nothing before `start`. */
export function createProxyControl(options: ProxyControlOptions): ProxyControl {
  const listeners: ((table: RoutingTable) => void)[] = [];
  const { state, routes, watchers } = createState(options, (table) => {
    for (const listener of listeners) listener(table);
  });
  const { replication, lease, mover } = state;
  const stop = (): void => {
    for (const part of [lease, mover, routes, replication, ...watchers]) part.stop();
  };
  return {
    get table() {
      return state.table;
    },
    get isWhole() {
      return isWhole(state);
    },
    onTableChange(listener) {
      listeners.push(listener);
    },
    start() {
      replication.start();
      routes.start();
    },
    async close() {
      await sayGoodbye(state);
      stop();
    },
    destroy: stop,
    begin(args, session, taker) {
      return begin(state, args, session, taker);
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
    ackWaitMs: () => ackWaitOf(state.metadata.config.durability, settings.ackTimeoutMs),
    onReplicas: () => routes.setCopies(replication.replicas()),
    onRuns: () => tellAgain(),
    useOf: (master, freeUntil) => masterUse(state, master, freeUntil),
    onAwaited: () => tellAgain(),
    view: () => lease.viewAt(newestEpoch(state)),
  });
  let latest = EMPTY_TABLE;
  const tellLoops = (table: RoutingTable): void => {
    latest = table;
    const masters = new Set([...replication.awaited(), ...yielded.under(table.epoch)]);
    const served = { ...awaited.tableOf(table, masters), runs: replication.runs() };
    onTable(mover.routed({ ...served, formerPeer: former.member }));
  };
  const mover = moverOf(settings, replication, () => {
    state.table = mover.moved(state.metadata);
    tellLoops(latest);
  });
  // Without metadata nobody is served, so there is no need to tell it again.
  const tellAgain = (): void => {
    if (state.table !== EMPTY_TABLE) tellLoops(latest);
  };
  const { awaited, yielded } = mastersOnTheMove(options, {
    limitMs: () => settings.waitMs + lease.leaseMs,
    positionOf: (master) => replication.positionOf(master),
    onChange: tellAgain,
  });
  const routes = new ReplicaRoutes({ ...settings, clock, onTable: tellLoops });
  const former = new FormerCluster(clock, settings.controlCredentials ?? null, tellAgain);
  const lease = leaseOf(options, replication);
  const state: ControlState = {
    options,
    config: options.config,
    localNodesMax: settings.localNodesMax,
    replication,
    lease,
    mover,
    yielded,
    clusterReplies: clusterRepliesOf(options),
    table: EMPTY_TABLE,
    metadata: EMPTY_TABLE,
    replicationEpoch: EPOCH_ZERO,
    isShuttingDown: false,
    setTable(table) {
      state.metadata = table;
      lease.onTable(table);
      mover.onTable(table);
      former.onTable(table, partnersOf(replication.statuses().map(({ wanted }) => wanted)));
      state.table = mover.moved(table);
      routes.setTable(table);
    },
    setRoles(entries) {
      replication.apply(entries);
      state.clusterReplies.setRoles(entries);
      routes.setRoles(entries);
      routes.setCopies(replication.replicas());
    },
  };
  return { state, routes, watchers: [awaited, former] };
}

/**
 * Whoever stops a proxy may stop its Redis servers next. A master's proxy that knows does not let writes wait for them as
 * long as for a replica that is silent.
 */
async function sayGoodbye({ options, replication, table }: ControlState): Promise<void> {
  if (table.config.durability === 'async') return;
  const replicas = replication.statuses().filter(({ wanted }) => wanted.role === 'replica');
  const proxies = partnersOf(replicas.map(({ wanted }) => wanted));
  const credentials = options.replication?.controlCredentials ?? null;
  const calls = new ProxyCalls(options.clock, GOODBYE_MS, credentials);
  await Promise.all(proxies.map((proxy) => calls.call(proxy, ['UMCTL', 'LEAVE'])));
  calls.retain([]);
}

function clusterRepliesOf(options: ProxyControlOptions): ClusterReplies {
  const { announceAddress: address, announceReplicaAddress: replicaAddress, clientHost } = options;
  return new ClusterReplies({ address, replicaAddress, clientHost }, sha1Hex);
}

function leaseOf(options: ProxyControlOptions, replication: ReplicationRunner): LeaseKeeper {
  return new LeaseKeeper({
    controlCredentials: options.replication?.controlCredentials ?? null,
    ...options,
    permitUntil: options.permitUntil ?? new Float64Array(2),
    statuses: () => replication.statuses(),
  });
}

/**
 * Masters that are moving between proxies. Their clients wait as long as for a lost server, and at least until no
 * other proxy can have permission to serve such a master.
 */
function mastersOnTheMove(
  { clock, logger, askLoops = answerAtOnce }: ProxyControlOptions,
  parts: Pick<YieldedMastersOptions, 'positionOf' | 'onChange'> &
    Pick<AwaitedMastersOptions, 'limitMs'>,
): { readonly awaited: AwaitedMasters; readonly yielded: YieldedMasters } {
  const { limitMs, onChange } = parts;
  return {
    awaited: new AwaitedMasters({ clock, limitMs, onLate: onChange }),
    yielded: new YieldedMasters({ ...parts, clock, logger, askLoops }),
  };
}

/** After how long writes are acknowledged without the replica; null: none waits for it. */
function ackWaitOf(durability: Durability, timeoutMs: number): number | null {
  if (durability === 'async') return null;
  return durability === 'replicated' ? timeoutMs : Infinity;
}

/** For a control side without event loops. */
function answerAtOnce(_question: LoopQuestion, take: (answer: LoopAnswer) => void): void {
  take(DONE);
}

function moverOf(
  options: ProxyControlOptions & ReplicationSettings,
  replication: ReplicationRunner,
  onRoutes: () => void,
): SlotMigrator {
  const wantedOf = (server: NodeAddress): ReplEntry | undefined =>
    replication.statuses().find(({ wanted }) => wanted.nodeAddress === server)?.wanted;
  return new SlotMigrator({
    ...options,
    askLoops: options.askLoops ?? answerAtOnce,
    masters: () =>
      replication
        .statuses()
        .filter(({ wanted }) => wanted.role === 'master')
        .map(({ wanted }) => wanted.nodeAddress),
    hasReplica: (server) => (wantedOf(server)?.peers.length ?? 0) > 0,
    partnersOf: (server) => wantedOf(server)?.peers.map(({ proxyAddress }) => proxyAddress) ?? [],
    onRoutes,
  });
}

function begin(
  state: ControlState,
  args: readonly Buffer[],
  session: ControlSession,
  taker: ReplyTaker,
): Buffer | null {
  const name = wordAt(args, 0)?.toUpperCase();
  const drawn = name === 'CLUSTER' ? drawnReply(state, { args, session }) : null;
  if (drawn !== null && drawn.length < LATER_BYTES_MIN) return drawn;
  if (drawn !== null) {
    setImmediate(taker, drawn);
    return null;
  }
  if (name === 'UMCTL') {
    if (wordAt(args, 1)?.toUpperCase() === 'YIELD') return yieldMaster(state, args, taker);
    if (wordAt(args, 1) === 'FETCH') {
      void answerFetch(state, args).then(taker);
      return null;
    }
    if (isMoveCommand(args)) {
      void answerMove(state, args).then(taker);
      return null;
    }
  }
  const writer = new RespWriter(session.protocol);
  execute(state, { args, session, writer });
  return writer.take();
}

function execute(state: ControlState, call: ControlCall): void {
  call.writer.protocol = call.session.protocol;
  const name = wordAt(call.args, 0)?.toUpperCase();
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
