import {
  AdminError,
  ClusterMonitor,
  createClusterAccess,
  getKeyStats,
  type AdminOptions,
  type MonitorView,
  type UpstreamProxyOptions,
} from '@undermoon/admin';
import { fetchCluster, monitorUpstreamProxy } from '@undermoon/admin/internal';
import { BrokerClientError } from '@undermoon/broker-api/client';
import { isBrokerUnavailable } from '@undermoon/broker-api/internal';
import type { ClusterName } from '@undermoon/cluster-meta';

import type { Call } from '../commands/broker-call.ts';
import { toClusterJson } from '../commands/status.ts';
import { addConnectionFlags } from '../commands/suggested-commands.ts';
import { hasColor, printJson, printText } from '../output/print.ts';
import { withStopSignals } from '../stop-signals.ts';
import { formatFrame, type Frame, type HotKeys } from './frame.ts';
import { FullScreen } from './full-screen.ts';

/** The flags of `undermoon top`. */
export interface TopOptions {
  readonly cluster: ClusterName | null;
  readonly intervalMs: number;
  /** `Infinity` without `--count`. */
  readonly count: number;
}

type Source = Call | (Pick<Call, 'invocation'> & { readonly upstream: UpstreamProxyOptions });

const HOT_KEY_COUNT = 5;
const HOT_KEY_INTERVAL_MS = 2000;
const HOT_KEY_RETRY_MS = 30_000;

/** Runs `undermoon top`. Returns 1 if the last of `count` updates lacks the broker or the upstream proxy, otherwise 0. */
export async function runTop(call: Source, options: TopOptions): Promise<number> {
  const isUpstream = 'upstream' in call;
  if (!isUpstream) await checkAccess(call, options.cluster);
  const { invocation } = call;
  const admin = isUpstream ? call.upstream : call.admin;
  const brokerUrl = isUpstream ? call.upstream.proxy : call.brokerUrl;
  const isJson = invocation.has('json');
  const style = { hasColor: hasColor(invocation.env) };
  const isInteractive =
    process.stdout.isTTY &&
    invocation.env['TERM'] !== 'dumb' &&
    !isJson &&
    !invocation.has('count');
  const end = new AbortController();
  const stop = (): void => end.abort();
  const hotKeys = new HotKeyPoller({ ...admin, signal: end.signal });
  const screen = isInteractive ? new FullScreen(process.stdin, process.stdout, stop) : null;
  let exitCode = 0;
  let printed = 0;
  let firstTime: number | null = null;
  const onUpdate = (all: MonitorView): void => {
    const problems = isJson ? all.problems : addConnectionFlags(invocation, all.problems);
    const view = selectCluster({ ...all, problems }, options.cluster);
    const frame: Frame = { brokerUrl, view, hotKeys: hotKeys.update(view) };
    if (screen !== null) return screen.show((size) => formatFrame(frame, { ...style, ...size }));
    firstTime ??= view.time;
    if (printed === 0 && isWarmingUp(view, view.time - firstTime, options.intervalMs)) return;
    if (isJson) printJson(toJson(frame));
    else printText(`${formatFrame(frame, { ...style, columns: 100, rows: null }).join('\n')}\n`);
    if (++printed < options.count) return;
    exitCode = (isUpstream ? view.clusters.length > 0 : view.brokerError === null) ? 0 : 1;
    stop();
  };
  const { intervalMs } = options;
  // The reader of a pipe has gone away, as with `undermoon top | head`.
  process.stdout.once('error', stop);
  try {
    await withStopSignals(({ signal }) => {
      signal.addEventListener('abort', stop);
      if (isUpstream)
        return monitorUpstreamProxy({ ...call.upstream, intervalMs, onUpdate, signal: end.signal });
      const access = createClusterAccess(admin);
      return new ClusterMonitor(call.broker, access, { intervalMs, onUpdate }).run(end.signal);
    });
  } finally {
    stop();
    screen?.close();
  }
  return exitCode;
}

/** Checks whether some proxies have yet to be polled a second time, which rates need. */
function isWarmingUp(view: MonitorView, elapsedMs: number, intervalMs: number): boolean {
  const { clusters, pollIntervalMs } = view;
  if (clusters.length === 0) return false;
  const lacksRates = clusters.some(({ traffic }) => traffic === null);
  return elapsedMs < pollIntervalMs + (lacksRates ? intervalMs : -intervalMs);
}

/** Fails early for what waiting cannot fix, such as a wrong token or cluster name. */
async function checkAccess({ broker }: Call, cluster: ClusterName | null): Promise<void> {
  try {
    await (cluster === null ? broker.epoch() : fetchCluster(broker, cluster));
  } catch (error) {
    if (!(error instanceof BrokerClientError) || !isBrokerUnavailable(error)) throw error;
  }
}

function selectCluster(view: MonitorView, name: ClusterName | null): MonitorView {
  if (name === null) return view;
  return {
    ...view,
    problems: view.problems.filter(({ cluster }) => cluster === null || cluster === name),
    clusters: view.clusters.filter((cluster) => cluster.name === name),
  };
}

function toJson({ view, hotKeys }: Frame): unknown {
  const { time, brokerError, problems, clusters } = view;
  return {
    time: new Date(time).toISOString(),
    brokerError,
    problems,
    clusters: clusters.map(toClusterJson),
    hotKeys: hotKeys instanceof Error ? null : hotKeys,
  };
}

/** Fetches hot keys in the background, so that a slow proxy does not delay an update. */
class HotKeyPoller {
  readonly #admin: AdminOptions | UpstreamProxyOptions;
  #cluster: ClusterName | null = null;
  #latest: HotKeys = null;
  #dueAt = 0;

  constructor(admin: AdminOptions | UpstreamProxyOptions) {
    this.#admin = admin;
  }

  /** Returns the latest result if the view has exactly one cluster, and starts the next request if it is due. */
  update({ clusters, pollIntervalMs, brokerError }: MonitorView): HotKeys {
    const [only] = clusters;
    if (only === undefined || clusters.length > 1 || brokerError !== null) return null;
    if (performance.now() >= this.#dueAt) {
      void this.#fetch(only.name, Math.max(HOT_KEY_INTERVAL_MS, pollIntervalMs));
    }
    return only.name === this.#cluster ? this.#latest : null;
  }

  async #fetch(cluster: ClusterName, intervalMs: number): Promise<void> {
    const startedAt = performance.now();
    this.#dueAt = Infinity;
    try {
      const target = 'proxy' in this.#admin ? this.#admin : { ...this.#admin, cluster };
      this.#latest = (await getKeyStats({ ...target, count: HOT_KEY_COUNT })).hotKeys;
      this.#dueAt = startedAt + intervalMs;
    } catch (error) {
      if (!(error instanceof AdminError || error instanceof BrokerClientError)) throw error;
      this.#latest = error instanceof AdminError ? error : null;
      this.#dueAt = startedAt + (error instanceof AdminError ? HOT_KEY_RETRY_MS : intervalMs);
    }
    this.#cluster = cluster;
  }
}
