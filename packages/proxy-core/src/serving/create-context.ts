// Builds the `ProxyContext` of an event loop: the state and services that command handlers reach through
// `client.context`. `PortContexts` makes a copy of it for each port.
import { randomBytes, randomInt } from 'node:crypto';
import { KeyPositions } from '@undermoon/commands';
import { RequestScanner } from '@undermoon/resp';
import { type Logger, LoginThrottle } from '@undermoon/runtime';
import { getKeyPlacement } from '@undermoon/cluster-meta';
import { DenialLog } from '../auth/denial-log.ts';
import { refreshClient } from '../dispatch/user-refresh.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import { EMPTY_TABLE } from '../routing/routing-table.ts';
import { PluginHost } from '../plugins/plugin-host.ts';
import { hashScript } from '../forwarding/script-loading.ts';
import { ScriptCache } from '../lua/script-cache.ts';
import { SlowLog } from '../stats/slow-log.ts';
import { CopiedKeys } from '../key-stats/copied-keys.ts';
import { RecentCalls } from '../key-stats/seen-scripts.ts';
import { TrafficSampler } from '../key-stats/traffic-sampler.ts';
import type { ProxyOptions } from '../options/options.ts';
import { MirroredUsers } from '../backend/mirrored-users.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { ControlSignal } from '../event-loop/control-signal.ts';
import { CommandMonitor } from '../commands/inspect/command-monitor.ts';
import { DiscoveredCommands } from '../dispatch/discovered-commands.ts';
import type { AdminCommands, AllLoops, ProxyContext } from '../request/context.ts';
import { FunctionLookup } from '../commands/scripts/function-lookup.ts';
import { ScriptLookup } from '../commands/scripts/script-lookup.ts';
import { Redirects } from '../peers/redirects.ts';
import { ClientLimiter } from '../request/client-limiter.ts';
import { TrackingClients } from '../request/client-tracking.ts';
import type { LoopObserver } from './loop-observer.ts';
import type { Network } from './network.ts';
import { MasterChanges } from '../routing/master-changes.ts';
import { LoopPrefixPause } from '../request/prefix-pause.ts';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';

/** What a `ServingLoop` gets from the thread that creates it. */
export interface ServingLoopParts {
  readonly options: ProxyOptions;
  readonly addresses: PortAddresses;
  readonly loop: DataLoop;
  readonly network: Network;
  /** Passes commands such as CLUSTER, CONFIG and UMCTL to the control plane. */
  readonly admin: AdminCommands;
  readonly plugins?: PluginHost | undefined;
  /** Sends a request to every event loop of the proxy. `null` if this is the only one. */
  readonly loops: AllLoops | null;
  /** This event loop's statistics, indexed by the constants in `loop-counters.ts`. */
  readonly counters: Float64Array;
  readonly logger: Logger;
  /** Shows that the main thread has sent users or routes, which must be installed before more input is handled. */
  readonly signal: ControlSignal;
  /** Number of event loops in the proxy. The connection limits for each backend are divided among them. */
  readonly loopCount: number;
  /** The position of this event loop among them, starting at 0. */
  readonly loopIndex: number;
  readonly observer?: LoopObserver;
  readonly onTick?: () => void;
}

/** Creates the context that applies until the first routing table arrives. */
export function createInitialContext(
  parts: ServingLoopParts,
  own: Pick<
    ProxyContext,
    | 'park'
    | 'forget'
    | 'upstreamGate'
    | 'dedicated'
    | 'pubsub'
    | 'directory'
    | 'controlBudget'
    | 'loops'
    | 'sharedConnectionCount'
    | 'timeouts'
  >,
): Omit<ProxyContext, 'getContext' | 'stopped' | 'keyWatcher' | 'createInternalClient' | 'atomic'> {
  const { options } = parts;
  const { plugins = new PluginHost([], options) } = parts;
  const customCommands = Array.from(plugins.commands.values(), ({ info }) => info);
  // The event loops number their log entries in interleaved sequences, so that the ids are unique in the proxy.
  const numbers = { next: parts.loopIndex, step: parts.loopCount };
  const scriptLimits = {
    bytesMax: options.scriptCacheBytesMax,
    digestsMax: options.scriptDigestsMax,
    missingMs: options.scriptLookupMs,
  };
  return {
    ...parts,
    ...own,
    // With active redirection, even the cluster port forwards commands instead of replying with MOVED.
    isStandalone: options.activeRedirection,
    clock: options.clock,
    refresh: refreshClient,
    limiter: new ClientLimiter(parts),
    scripts: new ScriptCache(scriptLimits, hashScript, randomBytes(8).toString('hex')),
    scriptLookup: new ScriptLookup(),
    functions: new FunctionLookup(),
    mirrors: new MirroredUsers(options, parts),
    redirects: new Redirects(),
    slowLog: new SlowLog(options.slowLog, numbers),
    sampler: new TrafficSampler(options.keySamplesPerSecond, randomInt(2 ** 31), parts.loop.nowMs),
    copiedKeys: new CopiedKeys(),
    recentCalls: new RecentCalls(),
    denialLog: new DenialLog(options.aclLogEntriesMax, numbers),
    loginThrottle: new LoginThrottle(options.clock, parts.logger, options.loginDelayMs),
    secondScanner: new RequestScanner(options.limits),
    monitor: new CommandMonitor(parts.loop),
    keys: new KeyPositions(),
    tracking: new TrackingClients(),
    discovered: new DiscoveredCommands(options, parts.logger, customCommands),
    plugins,
    masterChanges: new MasterChanges(),
    prefixPause: new LoopPrefixPause(isPeerProxy),
    readerGroups: [],
    slotScans: { count: 0 },
    table: EMPTY_TABLE,
    placement: getKeyPlacement(EMPTY_TABLE.config),
    slots: EMPTY_TABLE.slots,
    compression: null,
    groups: [],
    owners: EMPTY_TABLE,
    servers: [],
    ownPort: null,
    splitBy: null,
    syncing: null,
    localReads: null,
  };
}
