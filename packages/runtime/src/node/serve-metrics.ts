import type { RequestListener } from 'node:http';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { silentLogger, type Logger } from '../logger.ts';
import { formatMetrics, METRICS_CONTENT_TYPE, type MetricDefinition } from '../metrics.ts';
import { serveHttp, type HttpEndpoint } from './serve-http.ts';

/** The result of a health check. */
export interface HealthReport {
  /** Selects the status: 200, or 503 if false. */
  readonly isHealthy: boolean;
  /** Further members of the JSON body, after `healthy`. They must contain no secrets. */
  readonly details: Readonly<Record<string, unknown>>;
}

/** Options for `serveMetrics`. */
export interface MetricsServerOptions {
  /** The `host:port` to listen on. Port 0 selects a free port. */
  readonly address: string;
  /** Returns the metrics as text, usually from `formatMetrics`. Concurrent scrapes share one call, and calls are 50 ms apart. */
  readonly collect: () => string | Promise<string>;
  /** Called for each `GET /health`. Must not throw. Default: that path does not exist. */
  readonly checkHealth?: (() => HealthReport) | undefined;
  readonly logger?: Logger | undefined;
}

/** A running metrics endpoint. */
export type MetricsServer = HttpEndpoint;

/** The pause between two collections, which run on the thread that also serves clients. */
const COLLECT_GAP_MS = 50;

/** The metrics of the process as a whole, with the names that the Prometheus client libraries use. */
export const PROCESS_METRICS: readonly MetricDefinition<undefined>[] = [
  {
    name: 'process_cpu_seconds_total',
    type: 'counter',
    help: 'User and system CPU time of all threads.',
    read: () => {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1e6;
    },
  },
  {
    name: 'process_resident_memory_bytes',
    type: 'gauge',
    help: 'Resident memory.',
    read: () => process.memoryUsage.rss(),
  },
  {
    name: 'process_start_time_seconds',
    type: 'gauge',
    help: 'Start time of the process, in Unix seconds.',
    read: () => Math.round(performance.timeOrigin / 1000),
  },
  {
    name: 'nodejs_heap_size_used_bytes',
    type: 'gauge',
    help: 'Used JavaScript heap of the main thread.',
    read: () => process.memoryUsage().heapUsed,
  },
  {
    name: 'nodejs_eventloop_active_seconds_total',
    type: 'counter',
    help: 'Time during which the event loop of the main thread was busy. A rate near 1 means that it is saturated.',
    read: () => performance.eventLoopUtilization().active / 1000,
  },
];

/**
 * Serves `GET /metrics` over HTTP, without authentication: the text from `collect`, followed by `PROCESS_METRICS`.
 * `/healthz` always has status 200, for liveness probes. If `collect` fails, the scrape fails with status 500. Rejects with INVALID_OPTION or LISTEN_FAILED.
 */
export async function serveMetrics(options: MetricsServerOptions): Promise<MetricsServer> {
  const { address, logger = silentLogger } = options;
  return serveHttp({ address, setting: 'metrics_address', logger }, createHandler(options, logger));
}

function createHandler(
  { collect, checkHealth }: MetricsServerOptions,
  logger: Logger,
): RequestListener {
  let inFlight: Promise<string> | null = null;
  let pause: Promise<void> | null = null;
  const scrape = async (): Promise<string> => {
    await pause;
    try {
      return (await collect()) + formatMetrics(PROCESS_METRICS, undefined);
    } finally {
      pause = delay(COLLECT_GAP_MS, undefined, { ref: false });
    }
  };
  return ({ method, url = '' }, response) => {
    const [path] = url.split('?');
    const isHealthCheck = path === '/health' && checkHealth !== undefined;
    if (path === '/healthz') {
      response.end('alive\n');
    } else if (path !== '/metrics' && !isHealthCheck) {
      response.writeHead(404).end('Not found. Metrics are at /metrics.\n');
    } else if (method !== 'GET' && method !== 'HEAD') {
      response.writeHead(405, { allow: 'GET, HEAD' }).end();
    } else if (isHealthCheck) {
      const { isHealthy, details } = checkHealth();
      response
        .writeHead(isHealthy ? 200 : 503, { 'content-type': 'application/json' })
        .end(`${JSON.stringify({ healthy: isHealthy, ...details })}\n`);
    } else {
      inFlight ??= scrape().finally(() => (inFlight = null));
      inFlight.then(
        (text) => response.writeHead(200, { 'content-type': METRICS_CONTENT_TYPE }).end(text),
        (error: unknown) => {
          logger.warn({ error }, 'failed to collect metrics');
          response.writeHead(500).end('Failed to collect metrics. See the log.\n');
        },
      );
    }
  };
}
