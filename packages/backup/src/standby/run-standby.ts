import { randomUUID } from 'node:crypto';

import type { ClusterOptions } from '@undermoon/admin';
import { runOperation, toClusterName, type Context } from '@undermoon/admin/internal';
import { silentLogger, type Logger } from '@undermoon/runtime';

import { openArchive, type ArchiveOptions } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';
import { openStore } from '../store/open-store.ts';
import { toTime } from '../time.ts';
import { checkReplacement } from './failback.ts';
import { Points } from './points.ts';
import { ReplicaPort } from './replica-port.ts';
import { StandbyLayout } from './standby-layout.ts';
import { StandbyRunner } from './standby-runner.ts';
import { Standby } from './standby.ts';

/** Options of `runStandby`. It needs an `admin` token and `credentials.servers`, and with `backendTls` a certificate. */
export interface RunStandbyOptions extends ClusterOptions, ArchiveOptions {
  /**
   * Stops at the last point at or before this date, or these milliseconds since the Unix epoch. Promoting such a copy
   * does not fence the primary. Default: it follows the newest point.
   */
  readonly at?: Date | number | undefined;
  /** The number of replicas per shard, from 0 to 2. Default: that of the primary. */
  readonly replicas?: number | undefined;
  /** Also follows a shard that has restarted empty at the primary, which deletes the standby's copy. Default: false. */
  readonly acceptBreaks?: boolean | undefined;
  /** Replaces the data of a demoted cluster even if the archive may lack some of it. See `previewFailback`. Default: false. */
  readonly discard?: boolean | undefined;
  /** Resolves once the cluster is a standby of the archive, and leaves the loading to a later call. Default: false. */
  readonly prepareOnly?: boolean | undefined;
  /** See `FailbackOptions`. */
  readonly previousLocation?: ArchiveOptions['location'] | undefined;
  /** The address at which the Redis servers reach this process. Default: the one that it connects to them from. */
  readonly listenHost?: string | undefined;
  /** Its port for them. Default: a free one. */
  readonly listenPort?: number | undefined;
  /** Default: no logging. */
  readonly logger?: Logger | undefined;
  /** Called with the time of each point that the standby has reached, in milliseconds since the Unix epoch. */
  readonly onPoint?: ((time: number) => void) | undefined;
}

/** The result of `runStandby`. */
export interface StandbyResult {
  /** The time of the point at which the cluster was promoted, or `null` if it is still a standby. */
  readonly promotedTime: number | null;
}

const OPTION_NAMES = [
  'cluster',
  'location',
  'key',
  'onWarning',
  'at',
  'replicas',
  'acceptBreaks',
  'discard',
  'prepareOnly',
  'previousLocation',
  'listenHost',
  'listenPort',
  'logger',
  'onPoint',
] as const;

/**
 * Replays an archive into a standby cluster, until that is promoted or `signal` aborts. It creates the cluster from free
 * servers, or turns a demoted one into it. It keeps no local state, and a restart continues where the servers are. Once
 * it has started, it outlasts failures of the store, the broker and the servers, and reports them to the broker.
 * @throws BackupError NO_ARCHIVE, WRONG_KEY, STORE at the start, NOT_COVERED or STALE for `at`, or REFUSED if the
 * cluster is a primary, has data that the archive may lack, or is deleted
 */
export function runStandby(options: RunStandbyOptions): Promise<StandbyResult> {
  return runOperation(options, OPTION_NAMES, async (context) => {
    const { broker, access, signal } = context;
    const { key, replicas, logger = silentLogger } = options;
    const { onWarning = (message: string): void => logger.warn({}, message) } = options;
    const cluster = toClusterName(options.cluster);
    if (replicas !== undefined && ![0, 1, 2].includes(replicas))
      throw new BackupError(
        'INVALID_ARGUMENT',
        `options.replicas: expected 0 to 2, got ${replicas}`,
      );
    const at = options.at === undefined ? undefined : toTime(options.at, 'at');
    const port = createPort(options, context);
    const store = openStore(options.location);
    const archive = await openArchive({ location: store, key, signal, onWarning });
    await archive.checkKey();
    const points = new Points(at);
    if (at !== undefined) await points.fetchNewest(archive);
    const state = await checkReplacement(context, archive, options);
    const runner = randomUUID();
    const layout = new StandbyLayout({
      broker,
      cluster,
      shape: { runner, archiveId: archive.manifest.id, location: store.location },
      replacesData: state === 'replaced',
      access: access.servers,
      port,
      logger,
    });
    const { credentials, tls, backendTls, acceptBreaks: acceptsBreaks = false } = options;
    const target = { broker, cluster, credentials, tls, backendTls, signal };
    const isFixed = at !== undefined;
    const standby = new Standby({
      target,
      layout,
      points,
      logger,
      isFixed,
      replicas,
      acceptsBreaks,
    });
    try {
      if (options.prepareOnly === true) {
        if (state !== 'resumed') await standby.reserve(archive);
        return { promotedTime: null };
      }
      const promotedTime = await new StandbyRunner({
        ...target,
        runner,
        // Each failure is reported, and retried without a limit.
        archive: archive.withStore(store, signal),
        standby,
        layout,
        points,
        isFixed,
        isResumed: state === 'resumed',
        logger,
        onPoint: options.onPoint,
      }).run();
      return { promotedTime };
    } finally {
      layout.close();
      await port.close();
    }
  });
}

function createPort(options: RunStandbyOptions, { access }: Context): ReplicaPort {
  const { listenHost: host, listenPort: port = 0, backendTls = false } = options;
  if (backendTls && options.tls?.certFile === undefined) {
    const message =
      'the Redis servers replicate from the standby with TLS, so it needs tls.certFile and tls.keyFile';
    throw new BackupError('INVALID_ARGUMENT', message);
  }
  return new ReplicaPort({ host, port, tls: backendTls ? access.tls : null });
}
