import assert from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';

import { AdminError, type AdminErrorCode } from '@undermoon/admin';
import { unlessAborted } from '@undermoon/admin/internal';
import { BrokerClientError } from '@undermoon/broker-api/client';
import {
  estimateCopiedFraction,
  FORMAT_PROBE_PREFIX,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import {
  KeyOwner,
  KeyOwners,
  SharedSource,
  startSlotTransfer,
  type LeftOut,
  type ResolvedKey,
  type SlotTransfer,
} from '@undermoon/migration';
import { buildRestorePayload, createLeftOut } from '@undermoon/migration/internal';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { toServerDatabase } from '@undermoon/slots/internal';

import { hasSamePrefixes } from '../prefix-rules.ts';
import { DUPLICATE_ADVICE } from './duplicates.ts';
import { getHeirName } from './existing-keys.ts';
import type { ImportTarget } from './import-target.ts';
import type { ImportSource } from './import-source.ts';
import { fetchDumpFormat } from './import-client.ts';
import { addOutcome } from './outcome.ts';
import { PrefixChangeError } from './prefix-change.ts';
import { listShares } from './shares.ts';
import { resolveSourceMoves, toKeyBytes } from './source-moves.ts';
import {
  listDatabases,
  listSourceDatabases,
  retryWhileStalled,
  type SourceDatabase,
  type SourceServer,
} from './source-server.ts';
import {
  checkNonePrepared,
  pauseBetweenTransactions,
  waitForPrepared,
} from './source-transactions.ts';
import { findReplicasToFence } from './source-replicas.ts';
import { saveFences, SourceWrites, type FencedServer } from './source-writes.ts';
import { waitUntilReplicated } from './target-replicas.ts';
import { getTargetDatabase, TargetClients } from './target-clients.ts';

/** The progress of the transfer from one source server to one master. */
export interface ImportProgress {
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  /** The source database. */
  readonly database: number;
  readonly state: string;
  /** From 0 to 1. */
  readonly done: number;
  readonly keys: number;
  readonly bytes: number;
  readonly lagBytes: number;
  /** Large values that are copied only when their writes pause, or at the end of the import. */
  readonly deferredValues: number;
}

/** Options of `ImportSession.cutOver`. */
export interface CutOverOptions {
  /** Aborts the cut-over and rolls it back. */
  readonly signal: AbortSignal;
  /** Stops waiting for the rollback. */
  readonly forceSignal: AbortSignal;
  readonly onWarning: (message: string) => void;
  /** Only warns about a replica of the source that cannot be made to reject writes. Default: false. */
  readonly allowWritableReplicas?: boolean | undefined;
}

interface Transfer {
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  readonly database: number;
  readonly copy: SlotTransfer;
  readonly server: SourceServer;
  readonly owner: KeyOwner;
}

/** The advice after an import has failed partway. */
export const INCOMPLETE_TARGET =
  'The cluster may be incomplete, so do not switch clients. Once the cause is fixed, run the command again with --on-conflict replace. That overwrites every key that the source has, and deletes the imported keys that it has deleted meanwhile.';

const POLL_INTERVAL_MS = 500;
const RESYNC_POLL_MS = 50;
const FINISH_MS_MAX = 8000;
const CUT_OVERS_MAX = 5;
const UNDO_MS_MAX = 30_000;
const INTERRUPTED = 'interrupted: do not switch clients; the source still accepts writes';
const NEVER = new AbortController().signal;
const DEFAULT_CUT_OVER_OPTIONS: CutOverOptions = {
  signal: NEVER,
  forceSignal: NEVER,
  onWarning: () => undefined,
};

/** Transfers the source's keys to the masters that own their slots, and replicates later writes. */
export class ImportSession {
  /** The keys of the source that were not imported. It is set by `catchUp` and `cutOver`. */
  leftOut: readonly LeftOut[] = [];
  /** The masters and replicas of the source that reject writes. It is set by `cutOver`. */
  fenced: readonly FencedServer[] = [];
  readonly #owners: KeyOwners;
  readonly #source: ImportSource;
  readonly #target: ImportTarget;
  readonly #servers: readonly SourceServer[];
  readonly #transfers: readonly Transfer[];
  /** Transfers that have not finished their initial sync. */
  readonly #copying = new Set<SlotTransfer>();
  #bytesPerSecond = 0;

  /** Starts the transfers. */
  constructor(source: ImportSource, servers: readonly SourceServer[], target: ImportTarget) {
    this.#source = source;
    this.#target = target;
    this.#servers = servers;
    const { owners = new KeyOwners(), lease, onWarning } = target;
    const taskId = lease?.taskId ?? `import-${randomBytes(4).toString('hex')}`;
    const isAllowed = async (): Promise<boolean> =>
      (await lease?.confirm().catch(() => false)) !== false;
    this.#owners = owners;
    const sources = listSourceDatabases(servers);
    this.#transfers = servers.flatMap((server) => {
      const { address, credentials, tls, runId } = server;
      const shares = sources.flatMap((one) =>
        one.server === server ? listShares(one, target) : [],
      );
      const shared = new SharedSource(() => shares.length);
      return shares.map(({ node, from, keys }) => {
        const { database } = from;
        const to = getTargetDatabase(target, database);
        const owner = this.#createOwner(from);
        owner.inherit(getHeirName(from, node.address));
        const copy = startSlotTransfer({
          source: { address, credentials, tls, runId },
          shared,
          destination: {
            address: node.address,
            credentials: target.access.credentials,
            tls: target.access.tls,
            gate: lease?.getTurns(node.address),
          },
          ...keys,
          database: from.serverDatabase,
          destinationDatabase: toServerDatabase(to),
          taskId: `${taskId}-${database}`,
          clock: systemClock,
          logger: silentLogger,
          owner,
          isAllowed,
          onRestart: (reason) =>
            onWarning?.(`syncing ${owner.name} to ${node.address} again: ${reason}`),
          // Only the same process is synced again. One that restarted empty would get its only copy deleted.
          limits: runId === undefined ? { restartsMax: 0 } : {},
        });
        this.#copying.add(copy);
        return { from: server.address, to: node.address, database, copy, server, owner };
      });
    });
  }

  #createOwner({ name, database, serverDatabase: from, rank }: SourceDatabase): KeyOwner {
    const to = getTargetDatabase(this.#target, database);
    const isRanked = this.#target.onDuplicate === 'first';
    return new KeyOwner(this.#owners, name, { from, to }, isRanked ? rank : null);
  }

  /** Sets the combined rate of all transfers. 0 adapts the rate to the source's client load. */
  setSpeed(bytesPerSecond: number): void {
    this.#bytesPerSecond = bytesPerSecond;
    const fixed = bytesPerSecond / this.#copying.size;
    for (const copy of this.#copying) copy.setSpeed({ fixed });
  }

  get progress(): readonly ImportProgress[] {
    return this.#transfers.map(({ from, to, database, copy }) => {
      const { phase, keysCopied, bytesSent, lagBytes, deferredValues } = copy.progress;
      const done =
        this.#copying.has(copy) || isScanning(copy) ? estimateCopiedFraction(copy.progress) : 1;
      return {
        from,
        to,
        database,
        state: phase,
        done,
        keys: keysCopied,
        bytes: bytesSent,
        lagBytes,
        deferredValues,
      };
    });
  }

  /**
   * Resolves when the initial sync is complete and writes are being replicated.
   * @throws AdminError IMPORT if a transfer fails
   */
  async ready(): Promise<void> {
    const copying = Promise.all(
      this.#transfers.map(async (transfer) => {
        const outcome = await transfer.copy.ready;
        if (!outcome.ok) throw await this.#createTransferError(transfer, outcome.message);
        this.#copying.delete(transfer.copy);
        this.setSpeed(this.#bytesPerSecond);
      }),
    );
    await this.#whileLeased(copying);
    await this.#checkTopology().catch(ignoreTransientError);
    await this.#verify();
  }

  /**
   * Replicates writes until the signal is aborted.
   * @throws AdminError IMPORT if a transfer fails or the topology of either side changes
   */
  follow(signal: AbortSignal): Promise<void> {
    return this.#whileLeased(this.#follow(signal));
  }

  async #follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const transfer of this.#transfers) {
        if (transfer.copy.progress.phase !== 'ended') continue;
        // `finish` returns the reason why the transfer ended.
        const outcome = await transfer.copy.finish({ timeoutMs: 1 });
        if (!outcome.ok) throw await this.#createTransferError(transfer, outcome.message);
      }
      await this.#checkTopology().catch(ignoreTransientError);
      await wait(POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  /**
   * Waits until all writes that the source accepted before this call have arrived.
   * @throws AdminError SOURCE_SLOW on timeout, or IMPORT if another server may have accepted writes
   */
  async catchUp(timeoutMs: number): Promise<void> {
    await this.#whileLeased(waitForPrepared(this.#servers, timeoutMs));
    await this.#whileLeased(this.#finish(timeoutMs));
    // A check that fails does not prove that no other server took writes, so its error is not ignored here.
    await retryWhileStalled(() => this.#checkTopology());
    await this.#resolveMoves();
    await waitUntilReplicated(this.#target, NEVER);
    await this.#verify();
  }

  /** Waits for `work`, but fails as soon as the lease is lost. The caller must then stop the transfers. */
  async #whileLeased(work: Promise<unknown>): Promise<void> {
    const { lease } = this.#target;
    await Promise.race([work, ...(lease ? [addOutcome(lease.lost, INCOMPLETE_TARGET)] : [])]);
  }

  async #verify(): Promise<void> {
    const { lease, verify } = this.#target;
    await addOutcome(Promise.all([lease?.check(), verify?.()]), INCOMPLETE_TARGET);
  }

  /** Writes the result of the sources' unfinished moves. The transfers must have finished, and cannot be resumed. */
  async #resolveMoves(): Promise<void> {
    const found = this.#transfers.flatMap(({ from, database, owner }) =>
      Array.from(owner.internalKeys, (key) => ({ origin: from, database, key })),
    );
    const { keys, warnings, leftOut } = await resolveSourceMoves(this.#servers, found);
    const rejected: LeftOut[] = [];
    for (const key of keys) {
      const reason = await this.#writeResolved(key);
      if (reason !== null) rejected.push(createLeftOut(key, reason));
    }
    this.leftOut = [...leftOut, ...rejected];
    for (const warning of warnings) this.#target.onWarning?.(warning);
  }

  /** Returns the reason if the key cannot be written. */
  async #writeResolved({ origin, key, payload, expiresAt }: ResolvedKey): Promise<string | null> {
    const target = getTargetDatabase(this.#target, 0);
    const source = listSourceDatabases(this.#servers).find(
      ({ server, database }) => server.address === origin && database === 0,
    );
    assert(source !== undefined);
    const clients = new TargetClients(this.#target);
    try {
      const client = clients.locate(target, toKeyBytes(key));
      const owner =
        this.#transfers.find(
          ({ from, to, database }) => from === origin && to === client.address && database === 0,
        )?.owner ?? this.#createOwner(source);
      const decision = owner.admitLast(key);
      if (decision === 'skip') return null;
      if (decision !== 'write') return 'another source has this key';
      const format = await fetchDumpFormat(client, `${FORMAT_PROBE_PREFIX}${randomUUID()}`);
      const converted = buildRestorePayload(key, payload, format);
      if (typeof converted === 'string') return converted;
      await client.call(
        'RESTORE',
        toKeyBytes(key),
        `${Math.max(0, expiresAt)}`,
        converted,
        'ABSTTL',
        'REPLACE',
      );
      return null;
    } finally {
      clients.close();
    }
  }

  /** A transfer that has finished takes over no keys from others. A key passes each source at most once, in two steps. */
  async #finish(timeoutMs: number): Promise<void> {
    await this.#finishOnce(timeoutMs);
    for (let left = 2 * this.#transfers.length; left > 0; left--) {
      if (!this.#transfers.some(({ owner }) => owner.hasHandovers)) return;
      for (const { copy } of this.#transfers) copy.resume();
      await this.#finishOnce(timeoutMs);
    }
  }

  async #finishOnce(timeoutMs: number): Promise<void> {
    await Promise.all(
      this.#transfers.map(async (transfer) => {
        const outcome = await finishAcrossRestarts(transfer.copy, timeoutMs);
        if (outcome.ok) return;
        const isRunning = outcome.code === 'TIMED_OUT' || outcome.code === 'VALUE_TOO_BUSY';
        const code = isRunning ? 'SOURCE_SLOW' : 'IMPORT';
        throw await this.#createTransferError(transfer, outcome.message, code);
      }),
    );
  }

  /**
   * Blocks writes on the source and waits for the last ones to arrive. Afterwards the source and its replicas
   * reject writes, so none can be lost. Attempts that time out are retried.
   * @throws AdminError if it fails or is aborted. The source then accepts writes again, or the message explains how
   * to re-enable them.
   */
  async cutOver(options: CutOverOptions = DEFAULT_CUT_OVER_OPTIONS): Promise<void> {
    for (let tries = 1; tries < CUT_OVERS_MAX; tries++) {
      const isOver = await this.#tryCutOver(options).then(() => true, ignoreTransientError);
      if (isOver === true) return;
      await wait(POLL_INTERVAL_MS);
    }
    await retryWhileStalled(() => this.#tryCutOver(options));
  }

  async #tryCutOver(options: CutOverOptions): Promise<void> {
    // Do not block the source's clients while it is being synced again.
    while (!options.signal.aborted && this.#transfers.some(({ copy }) => isScanning(copy)))
      await wait(RESYNC_POLL_MS);
    const onWritable = options.allowWritableReplicas === true ? options.onWarning : null;
    const found = await findReplicasToFence(this.#servers, onWritable);
    const masters = this.#servers.map((server) => new SourceWrites(server));
    const replicas = found.map((server) => new SourceWrites(server));
    const writes = [...masters, ...replicas];
    const catchUp = (): Promise<void> =>
      unlessAborted(options.signal, INTERRUPTED, async () => {
        await this.#whileLeased(this.#finish(FINISH_MS_MAX));
        // After a source failover, the promoted replica accepts writes that no transfer replicates.
        await this.#checkTopology();
      });
    let warning: string | null;
    try {
      // A replica still applies the writes of its master.
      for (const replica of replicas) await replica.reject();
      await pauseBetweenTransactions(this.#servers, masters, options.signal);
      await catchUp();
      for (const master of masters) await master.reject();
      // CLIENT PAUSE may have expired before writes were disabled, so catch up once more.
      for (const { copy } of this.#transfers) copy.resume();
      await catchUp();
      await checkNonePrepared(this.#servers);
      await this.#resolveMoves();
      await waitUntilReplicated(this.#target, options.signal);
      await unlessAborted(options.signal, INTERRUPTED, () => this.#verify());
      // This comes last, so that a rollback never has to change a file.
      warning = await saveFences(writes);
      this.fenced = writes.map(({ fenced }) => fenced);
    } catch (error) {
      for (const { copy } of this.#transfers) copy.resume();
      await rollBack(writes, options, error);
      throw options.signal.aborted ? new AdminError('INTERRUPTED', INTERRUPTED) : error;
    } finally {
      for (const source of writes) await source.close();
    }
    if (warning !== null) options.onWarning(warning);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#transfers.map(({ copy }) => copy.stop()));
  }

  async #checkTopology(): Promise<void> {
    await this.#checkSource();
    await checkTargetOwners(this.#target, INCOMPLETE_TARGET);
  }

  /**
   * Detects resharding or failover at the source. Deletions of migrated keys would be replicated, and a new
   * master's writes would be missed.
   */
  async #checkSource(): Promise<void> {
    const now = await this.#source.servers().catch(adviseOnPrefixes(INCOMPLETE_TARGET));
    if (serializeOwners(now) !== serializeOwners(this.#servers)) {
      const problem = `${this.#source.name} changed its masters or slots during the import`;
      throw new AdminError('IMPORT', `${problem}. ${INCOMPLETE_TARGET}`);
    }
    checkSourcePrefixes(this.#source, this.#servers, now, INCOMPLETE_TARGET);
    for (const [i, server] of this.#servers.entries()) {
      const imported = listDatabases([server]);
      const added = now[i]?.databases?.find((database) => !imported.includes(database));
      if (added === undefined) continue;
      const problem = `database ${added} of ${server.address} was empty when the import started, and now has keys that were not copied`;
      throw new AdminError('IMPORT', `${problem}. ${INCOMPLETE_TARGET}`);
    }
  }

  /**
   * Creates the error for a failed transfer. Throws instead if the target's slots moved, since that is the likely
   * root cause.
   */
  async #createTransferError(
    { from, to, owner }: Transfer,
    reason: string,
    code: AdminErrorCode = 'IMPORT',
  ): Promise<AdminError> {
    await checkTargetOwners(this.#target, INCOMPLETE_TARGET).catch(ignoreTransientError);
    const problem = `the transfer from ${from} to ${to} failed: ${reason.replace(/\.$/, '')}`;
    const advice = owner.hasDuplicate ? `${DUPLICATE_ADVICE}. ` : '';
    return new AdminError(code, `${problem}. ${advice}${INCOMPLETE_TARGET}`);
  }
}

function isScanning({ progress: { phase } }: SlotTransfer): boolean {
  return phase === 'connecting' || phase === 'copying';
}

/** Like `finish`, but keeps waiting if the transfer restarts. */
async function finishAcrossRestarts(
  copy: SlotTransfer,
  timeoutMs: number,
): ReturnType<SlotTransfer['finish']> {
  const deadline = performance.now() + timeoutMs;
  const getTimeLeftMs = (): number => Math.max(1, Math.round(deadline - performance.now()));
  for (;;) {
    while (isScanning(copy) && getTimeLeftMs() > RESYNC_POLL_MS) await wait(RESYNC_POLL_MS);
    const outcome = await copy.finish({ timeoutMs: getTimeLeftMs() });
    if (outcome.ok || outcome.code !== 'TIMED_OUT' || getTimeLeftMs() <= RESYNC_POLL_MS)
      return outcome;
    await wait(RESYNC_POLL_MS);
  }
}

/**
 * Detects slot changes in the target. Imports write directly to Redis servers, which do not check slot
 * ownership.
 */
export async function checkTargetOwners(target: ImportTarget, advice = ''): Promise<void> {
  const { name, nodes } = target;
  const now = await target.masters().catch(adviseOnPrefixes(advice));
  if (serializeOwners(now) === serializeOwners(nodes)) return;
  throw new AdminError(
    'IMPORT',
    `slots of cluster ${name} changed owner during the import (scaling or failover), so later writes would be lost. Wait until "undermoon status" shows it healthy with no migrations. ${advice}`.trim(),
  );
}

/** After a change of a source's prefixes, its keys are on other servers than those that they are read from. */
export function checkSourcePrefixes(
  { name }: ImportSource,
  before: readonly SourceServer[],
  now: readonly SourceServer[],
  advice = '',
): void {
  if (before.every((server, i) => hasSamePrefixes(server, now[i] ?? server))) return;
  throw new AdminError(
    'IMPORT',
    `${name} changed its key prefixes during the import. ${advice}`.trim(),
  );
}

/** For `catch`. */
function adviseOnPrefixes(advice: string): (cause: unknown) => never {
  return (cause) => {
    if (!(cause instanceof PrefixChangeError)) throw cause;
    throw new AdminError('IMPORT', `${cause.message}. ${advice}`.trim(), { cause });
  };
}

/**
 * Rolls back a cut-over that failed with `cause`.
 * @throws AdminError IMPORT if a source may still reject writes
 */
async function rollBack(
  writes: readonly SourceWrites[],
  options: CutOverOptions,
  cause: unknown,
): Promise<void> {
  const deadline = performance.now() + UNDO_MS_MAX;
  for (let isFirst = true; ; isFirst = false) {
    const left = (await Promise.all(writes.map((source) => source.allow())))
      .filter(Boolean)
      .join('; ');
    if (left === '' && !isFirst) options.onWarning('the source accepts writes again');
    if (left === '') return;
    if (options.forceSignal.aborted || performance.now() > deadline) {
      throw new AdminError('IMPORT', `the cut-over failed and could not be rolled back: ${left}`, {
        cause,
      });
    }
    if (isFirst) options.onWarning(`${left}; retrying for ${UNDO_MS_MAX / 1000} s`);
    await wait(POLL_INTERVAL_MS);
  }
}

/** Serializes slot ownership, including migrations, for comparison. */
function serializeOwners(masters: readonly (NodeMeta | SourceServer)[]): string {
  return JSON.stringify(masters.map(({ address, slots }) => [address, slots]));
}

/** Ignores transient broker and source errors. The transfers detect permanent failures themselves. */
function ignoreTransientError(error: unknown): void {
  if (error instanceof BrokerClientError) return;
  const code = error instanceof AdminError ? error.code : null;
  if (code !== 'BROKER' && code !== 'SOURCE_SLOW') throw error;
}
