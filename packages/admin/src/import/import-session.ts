import { randomBytes } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';

import { BrokerClientError } from '@undermoon/broker-api/client';
import type { ClusterName, NodeAddress, NodeMeta } from '@undermoon/cluster-meta';
import { SharedSource, startSlotCopy, type SlotCopy } from '@undermoon/migration';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { intersectRanges } from '@undermoon/slots';

import { AdminError, type AdminErrorCode } from '../errors.ts';
import { estimateCopiedFraction } from '../migrations/migration-progress.ts';
import type { Credentials } from '../node-probe.ts';
import { unlessAborted } from '../abort.ts';
import { getSlotRanges, type ImportSource } from './import-source.ts';
import { retryWhileStalled, type SourceServer } from './source-server.ts';
import { SourceWrites } from './source-writes.ts';

/** The cluster that the keys go to. */
export interface ImportTarget {
  readonly name: ClusterName;
  /** Its masters at the beginning. */
  readonly nodes: readonly NodeMeta[];
  readonly credentials: Credentials | null;
  /**
   * Its masters as they are now.
   * @throws BrokerClientError when the broker does not tell them
   */
  masters(): Promise<readonly NodeMeta[]>;
}

/** The progress of the transfer from one source server to one master. */
export interface ImportProgress {
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  readonly state: string;
  /** From 0 to 1. */
  readonly done: number;
  readonly keys: number;
  readonly bytes: number;
  readonly lagBytes: number;
}

/** Options of `ImportSession.cutOver`. */
export interface CutOverOptions {
  /** Aborts the cut-over and rolls it back. */
  readonly signal: AbortSignal;
  /** Stops waiting for the rollback. */
  readonly forceSignal: AbortSignal;
  readonly onWarning: (message: string) => void;
}

interface Transfer {
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  readonly copy: SlotCopy;
}

const POLL_INTERVAL_MS = 500;
const FINISH_MS_MAX = 8000;
const CUT_OVERS_MAX = 5;
const UNDO_MS_MAX = 30_000;
const INTERRUPTED = 'interrupted: do not switch the clients, the source takes writes as before';
const NEVER = new AbortController().signal;
const DEFAULT_CUT_OVER_OPTIONS: CutOverOptions = {
  signal: NEVER,
  forceSignal: NEVER,
  onWarning: () => undefined,
};

/** Copies the keys of the source to the masters that have their slots, and follows every write. */
export class ImportSession {
  readonly #source: ImportSource;
  readonly #target: ImportTarget;
  readonly #servers: readonly SourceServer[];
  readonly #parts: readonly Transfer[];
  /** Those that have not copied everything once yet. */
  readonly #copying = new Set<SlotCopy>();
  #bytesPerSecond = 0;

  private constructor(
    source: ImportSource,
    servers: readonly SourceServer[],
    target: ImportTarget,
  ) {
    this.#source = source;
    this.#target = target;
    this.#servers = servers;
    const taskId = `import-${randomBytes(4).toString('hex')}`;
    this.#parts = servers.flatMap((server) => {
      const shares = target.nodes
        .map((node) => ({ node, slots: intersectRanges(server.slots, getSlotRanges(node)) }))
        .filter(({ slots }) => slots.length > 0);
      const shared = new SharedSource(() => shares.length);
      return shares.map(({ node, slots }) => {
        const copy = startSlotCopy({
          source: server,
          shared,
          destination: { address: node.address, credentials: target.credentials },
          slots,
          taskId,
          clock: systemClock,
          logger: silentLogger,
          isDestinationSwept: true,
          // It would begin with the deletion of what was copied, and the source may be gone for good.
          limits: { restartsMax: 0 },
        });
        this.#copying.add(copy);
        return { from: server.address, to: node.address, copy };
      });
    });
  }

  /**
   * Begins to copy.
   * @throws AdminError IMPORT or BROKER when the source cannot be copied
   */
  static async start(source: ImportSource, target: ImportTarget): Promise<ImportSession> {
    return new ImportSession(source, await retryWhileStalled(() => source.servers()), target);
  }

  /** For all copies together; 0: as fast as the clients of the source allow. */
  setSpeed(bytesPerSecond: number): void {
    this.#bytesPerSecond = bytesPerSecond;
    const fixed = bytesPerSecond / this.#copying.size;
    for (const copy of this.#copying) copy.setSpeed({ fixed });
  }

  get progress(): readonly ImportProgress[] {
    return this.#parts.map(({ from, to, copy }) => {
      const { phase, keysCopied, bytesSent, lagBytes } = copy.progress;
      const done = this.#copying.has(copy) ? estimateCopiedFraction(copy.progress) : 1;
      return { from, to, state: phase, done, keys: keysCopied, bytes: bytesSent, lagBytes };
    });
  }

  /**
   * Resolves when every key has been copied, and writes arrive as they happen.
   * @throws AdminError IMPORT with what is in the way
   */
  async ready(): Promise<void> {
    await Promise.all(
      this.#parts.map(async (part) => {
        const outcome = await part.copy.ready;
        if (!outcome.ok) throw await this.#failed(part, outcome.message);
        this.#copying.delete(part.copy);
        this.setSpeed(this.#bytesPerSecond);
      }),
    );
    await this.#checkEnds().catch(ignoreTransientError);
  }

  /**
   * Follows the writes until the signal.
   * @throws AdminError IMPORT when one of the copies has ended, or would lack keys
   */
  async follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const part of this.#parts) {
        if (part.copy.progress.phase !== 'ended') continue;
        // One that has ended says why.
        const outcome = await part.copy.finish({ timeoutMs: 1 });
        if (!outcome.ok) throw await this.#failed(part, outcome.message);
      }
      await this.#checkEnds().catch(ignoreTransientError);
      await wait(POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  /**
   * Resolves when everything is here that clients of the source had written before.
   * @throws AdminError SOURCE_SLOW when that takes too long, IMPORT when writes may have gone elsewhere
   */
  async catchUp(timeoutMs: number): Promise<void> {
    await this.#finish(timeoutMs);
    // A check that fails does not prove that no other server took writes, so its error is not ignored here.
    await retryWhileStalled(() => this.#checkEnds());
  }

  async #finish(timeoutMs: number): Promise<void> {
    await Promise.all(
      this.#parts.map(async (part) => {
        const outcome = await part.copy.finish({ timeoutMs });
        if (outcome.ok) return;
        const code = outcome.code === 'TIMED_OUT' ? 'SOURCE_SLOW' : 'IMPORT';
        throw await this.#failed(part, outcome.message, code);
      }),
    );
  }

  /**
   * Ends the writes at the source, and awaits the last of them here. From then on the source refuses writes, so that none can be lost.
   * What takes too long is tried again.
   * @throws AdminError when it cannot be done, or was interrupted; then the source takes writes as before, or the error says how it will
   */
  async cutOver(options: CutOverOptions = DEFAULT_CUT_OVER_OPTIONS): Promise<void> {
    for (let tries = 1; tries < CUT_OVERS_MAX; tries++) {
      const isOver = await this.#endWrites(options).then(() => true, ignoreTransientError);
      if (isOver === true) return;
      await wait(POLL_INTERVAL_MS);
    }
    await retryWhileStalled(() => this.#endWrites(options));
  }

  async #endWrites(options: CutOverOptions): Promise<void> {
    const writes = this.#servers.map((server) => new SourceWrites(server));
    const catchUp = (): Promise<void> =>
      unlessAborted(options.signal, INTERRUPTED, async () => {
        await this.#finish(FINISH_MS_MAX);
        // A replica that has taken over meanwhile takes writes, and no copy follows it.
        await this.#checkEnds();
      });
    try {
      for (const some of writes) await some.hold();
      await catchUp();
      for (const some of writes) await some.refuse();
      // A hold ends by itself, and all of that may have taken so long.
      for (const { copy } of this.#parts) copy.resume();
      await catchUp();
    } catch (error) {
      for (const { copy } of this.#parts) copy.resume();
      await rollBack(writes, options, error);
      throw options.signal.aborted ? new AdminError('INTERRUPTED', INTERRUPTED) : error;
    } finally {
      for (const some of writes) await some.close();
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#parts.map(({ copy }) => copy.stop()));
  }

  async #checkEnds(): Promise<void> {
    await this.#checkSource();
    await this.#checkTarget();
  }

  /** Whoever gives slots away deletes their keys, here as well; and a new master is followed by nobody. */
  async #checkSource(): Promise<void> {
    const now = await this.#source.servers();
    if (JSON.stringify(now) === JSON.stringify(this.#servers)) return;
    const { name } = this.#source;
    throw new AdminError(
      'IMPORT',
      `${name} has other masters or other slots than at the beginning: empty the new cluster and begin again`,
    );
  }

  /** The copies go to the servers themselves, which take writes also for slots that they have given away. */
  async #checkTarget(): Promise<void> {
    const { name, nodes } = this.#target;
    if (serializeOwners(await this.#target.masters()) === serializeOwners(nodes)) return;
    throw new AdminError(
      'IMPORT',
      `slots of cluster ${name} move or have moved to other servers, by scaling or by a failover, where later writes of the source would be missing: empty the cluster when "undermoon status" shows it healthy and without moves, and begin again`,
    );
  }

  /** Slots that went elsewhere end a copy, too, and then are the reason that helps. */
  async #failed(
    { from, to }: Transfer,
    reason: string,
    code: AdminErrorCode = 'IMPORT',
  ): Promise<AdminError> {
    await this.#checkTarget().catch(ignoreTransientError);
    return new AdminError(code, `the copy from ${from} to ${to} failed: ${reason}`);
  }
}

/** Takes a cut-over back that has failed with `cause`. Throws a `AdminError` IMPORT when a source may go on refusing writes. */
async function rollBack(
  writes: readonly SourceWrites[],
  options: CutOverOptions,
  cause: unknown,
): Promise<void> {
  const deadline = performance.now() + UNDO_MS_MAX;
  for (let isFirst = true; ; isFirst = false) {
    const left = (await Promise.all(writes.map((some) => some.allow()))).filter(Boolean).join('; ');
    if (left === '' && !isFirst) options.onWarning('the source takes writes again');
    if (left === '') return;
    if (options.forceSignal.aborted || performance.now() > deadline) {
      throw new AdminError('IMPORT', `the cut-over failed, and was not taken back: ${left}`, {
        cause,
      });
    }
    if (isFirst) options.onWarning(`${left}; that is tried for ${UNDO_MS_MAX / 1000} s`);
    await wait(POLL_INTERVAL_MS);
  }
}

/** Who has which slots, with the moves that are planned. */
function serializeOwners(masters: readonly NodeMeta[]): string {
  return JSON.stringify(masters.map(({ address, slots }) => [address, slots]));
}

/** Takes an error for nothing that passes: whether a server is gone for good is for the copies to find out. */
function ignoreTransientError(error: unknown): void {
  if (error instanceof BrokerClientError) return;
  const code = error instanceof AdminError ? error.code : null;
  if (code !== 'BROKER' && code !== 'SOURCE_SLOW') throw error;
}
