// The steps of the commit protocol on a local master. See `ports.ts`.
import { TRANSACTION_COUNTER } from '@undermoon/cluster-meta';
import {
  formatTransactionKey,
  IMPORT_TURN_KEY,
  type TransactionInfo,
} from '@undermoon/migration/internal';
import { toServerDatabase } from '@undermoon/slots/internal';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import * as scripts from '../../protocol/commit-scripts.ts';
import { errorReply, getBulkPayload, splitElements } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import { lendKeys, readPart, runHome } from './borrow-steps.ts';
import { encodeExpiryProbe, parseExpiry } from './expiry-probe.ts';
import { isLifted, MemoryLimit } from './memory-limit.ts';
import { DONE, EMPTY, failWith, LATER, type Part, type Response, splitBulks } from './messages.ts';
import type { OpenedStore, PartRun, RecordName, ShardStore } from './ports.ts';
import type { RedoEntry } from './redo.ts';
import { runPart, startsWithMset } from './run-part.ts';
import { call, encodeCall, encodeInfo, encodeScript, type Server } from './server-calls.ts';
import * as records from './server-records.ts';

/** An administrator can change the eviction policy, or turn the AOF on, at any time. */
const FACTS_MS = 1000;
const REPLY_OTHER_VERSIONS = errorReply(
  'ERR the command needs to copy values between shards whose servers have different versions; finish their upgrade, or use the same {tag} in all its keys',
);
const REPLY_IMPORTING = errorReply('TRYAGAIN an import or a restore is writing to the shard');

export class ServerStore implements ShardStore, Server {
  readonly context: ProxyContext;
  readonly group: BackendGroup;
  readonly limit: MemoryLimit = new MemoryLimit(this);
  #dumpVersion: number | null = null;
  #facts: records.ServerFacts | null = null;
  /** The `DataLoop.runningMs` at which they were requested. */
  #factsMs = 0;
  #fetching: Promise<records.ServerFacts | null> | null = null;

  /** @param context That of the standalone port. */
  constructor(context: ProxyContext, group: BackendGroup) {
    this.context = context;
    this.group = group;
  }

  async open(): Promise<OpenedStore | null> {
    const hasDatabase = await records.hasRecordDatabase(this);
    if (hasDatabase === null) return null;
    if (!hasDatabase)
      return { records: [], problem: 'it needs at least 16 databases', restartedAt: null };
    let stored: OpenedStore['records'] = null;
    try {
      stored = await records.fetchRecords(this);
      const isFit = stored !== null && (await records.checkServer(this));
      const facts = isFit ? await this.#fetchFacts() : null;
      const restart = facts && (await records.checkRestart(this, facts));
      this.#dumpVersion = null;
      return restart && { records: stored, problem: null, ...restart };
    } catch (error) {
      if (!(error instanceof records.ServerProblem)) throw error;
      stored ??= (await records.lacksRecords(this)) ? [] : null;
      const consequence = stored === null ? ', and serves nothing until SCAN and HGETALL work' : '';
      return { records: stored, problem: error.message + consequence, restartedAt: null };
    }
  }

  #fetchFacts(): Promise<records.ServerFacts | null> {
    const fetch = async (): Promise<records.ServerFacts | null> => {
      const { runningMs } = this.context.loop;
      const facts = await records.fetchFacts(this);
      if (facts === null) return null;
      [this.#facts, this.#factsMs] = [facts, runningMs];
      if (isLifted(facts.memoryLimit)) await this.limit.restore();
      return facts;
    };
    return (this.#fetching ??= fetch().finally(() => (this.#fetching = null)));
  }

  /** A steady stream of transactions never waits for them. */
  #getFacts(): records.ServerFacts | Promise<records.ServerFacts | null> {
    const ageMs = this.context.loop.runningMs - this.#factsMs;
    if (this.#facts !== null && ageMs < FACTS_MS / 2) return this.#facts;
    const fetching = this.#fetchFacts().catch(() => null);
    return this.#facts !== null && ageMs < FACTS_MS ? this.#facts : fetching;
  }

  async #getOptions(
    info: TransactionInfo & Partial<Part>,
    count?: number,
  ): Promise<(scripts.RecordOptions & { readonly mayBeEvicted: boolean }) | null> {
    const facts = await this.#getFacts();
    if (facts === null) return null;
    const evicts = facts.memoryLimit === '0' ? '' : facts.policy.split('-', 1)[0];
    const saves = evicts === 'allkeys' || evicts === 'volatile' ? evicts : undefined;
    const isStamped = facts.hasAof || count !== undefined;
    return {
      database: toServerDatabase(info.database),
      deadline: info.deadlineMs,
      isClockAhead: info.isClockAhead,
      importTurn: info.importTurn,
      lockedForMs: info.lockedForMs,
      toleratesSkew: info.toleratesSkew,
      liftsLimit: info.needsMemory !== true,
      countsUses: facts.policy.endsWith('-lfu'),
      saves: info.isConditional === true ? saves : undefined,
      mayBeEvicted: evicts === 'allkeys',
      ...(isStamped && { lineage: records.createLineage(), run: facts.runId, count }),
    };
  }

  /** Returns the version of the server's DUMP payloads. */
  async #getDumpVersion(): Promise<number | Response> {
    if (this.#dumpVersion !== null) return this.#dumpVersion;
    const reply = await call(this, encodeScript(scripts.DUMP_SAMPLE, [TRANSACTION_COUNTER]), true);
    if (!Buffer.isBuffer(reply)) return withoutEffect(reply);
    const payload = getBulkPayload(reply);
    return (this.#dumpVersion = payload.readUInt16LE(payload.length - 10));
  }

  async measureExpiry(keys: readonly string[], database: number): Promise<Response> {
    const reply = await call(this, encodeExpiryProbe(keys, database), true);
    return Buffer.isBuffer(reply) ? { ...DONE, ...parseExpiry(reply) } : withoutEffect(reply);
  }

  async readImportTurn(): Promise<string | Response> {
    const reply = await call(this, encodeScript(scripts.READ_IMPORT_TURN, [IMPORT_TURN_KEY]), true);
    if (!Buffer.isBuffer(reply)) return withoutEffect(reply);
    return reply[0] === 0x3a ? failWith('later', REPLY_IMPORTING) : String(getBulkPayload(reply));
  }

  async lend(part: Part): Promise<Response> {
    if (part.lent.length === 0) return DONE;
    const facts = await this.#getFacts();
    const dumpVersion = part.isRead ? 0 : await this.#getDumpVersion();
    if (typeof dumpVersion !== 'number') return dumpVersion;
    if (facts === null) return LATER;
    return { ...(await lendKeys(this, part, facts.policy.endsWith('-lfu'))), dumpVersion };
  }

  read(part: Part, body: Buffer, copies: Buffer): Promise<Response> {
    return readPart(this, part, body, copies);
  }

  async prepare(part: Part, body: Buffer, count?: number): Promise<Response> {
    const options = await this.#getOptions(part, count);
    if (options === null) return LATER;
    const keys = part.readsKeys === true ? part.keys : [];
    const lent = new Set(part.found);
    const found =
      lent.size === 0 ? undefined : keys.flatMap((key, i) => (lent.has(key) ? i + 2 : []));
    const promisesMset = startsWithMset(body) || undefined;
    const args = [JSON.stringify({ ...options, found, promisesMset }), encodeInfo(part), body];
    const reply = await call(this, encodeCall(scripts.PREPARE, part, keys, args));
    if (!Buffer.isBuffer(reply)) return reply;
    const elements = splitElements(reply);
    const [state, at, stamp, saved] = elements
      .slice(0, 4)
      .map((each) => String(getBulkPayload(each)));
    if (state !== 'prepared') return { status: 'refused' };
    const unsaved = splitBulks(elements[4] ?? EMPTY).map((key) => key.toString('latin1'));
    return {
      status: state,
      atMs: Number(at),
      stamp: stamp || undefined,
      hasSavedKeys: saved === '1' || undefined,
      unsaved: unsaved.length > 0 ? unsaved : undefined,
      mayBeEvicted: options.mayBeEvicted || undefined,
    };
  }

  async runHome(
    part: Part,
    request: Parameters<ShardStore['runHome']>[1],
  ): ReturnType<ShardStore['runHome']> {
    const dumpVersion = await this.#getDumpVersion();
    if (typeof dumpVersion !== 'number') return dumpVersion;
    if (dumpVersion > (part.dumpVersionMax ?? Infinity))
      return failWith('rejected', REPLY_OTHER_VERSIONS);
    const options = await this.#getOptions(part, request.count);
    return options === null ? LATER : runHome(this, part, { ...request, options });
  }

  async runPart(run: PartRun): Promise<Response> {
    const response = await runPart(this, run);
    if (this.limit.mayBeLifted) await this.limit.restore();
    if (response.status !== 'refused') return response;
    const options = await this.#getOptions(run.info);
    return options === null ? LATER : { ...response, mayBeEvicted: options.mayBeEvicted };
  }

  async saveKeys(info: TransactionInfo): Promise<boolean> {
    const options = await this.#getOptions(info);
    const args = [JSON.stringify({ ...options, isLate: true })];
    const reply =
      options && (await call(this, encodeCall(scripts.SAVE_KEYS, info, info.keys, args)));
    return Buffer.isBuffer(reply);
  }

  async settle(name: RecordName, refuses: boolean, asker = -1): Promise<Response> {
    const args = [Number(refuses), `back:${asker}`];
    const reply = await call(this, encodeCall(scripts.SETTLE, name, [], args));
    if (!Buffer.isBuffer(reply)) return { ...reply, status: 'unknown' };
    const [state, body, at] = splitBulks(reply);
    const status = (['prepared', 'committed', 'aborted'] as const).find(
      (each) => each === String(state),
    );
    return { status: status ?? 'refused', body, atMs: Number(at) || undefined };
  }

  async deleteRecords(names: readonly RecordName[]): Promise<boolean> {
    const command = encodeScript(scripts.DELETE_RECORDS, names.map(formatTransactionKey));
    return Buffer.isBuffer(await call(this, command));
  }

  async sync(): Promise<boolean> {
    return records.syncDisk(this, await this.#getFacts());
  }

  listRedo(lineage: string): Promise<RedoEntry[] | null> {
    return records.fetchRedo(this, lineage);
  }

  async finishRepair(): Promise<boolean> {
    const facts = await this.#getFacts();
    if (facts !== null) await records.markRun(this, facts.runId);
    return facts !== null;
  }
}

function withoutEffect(response: Response): Response {
  return response.status === 'unknown' ? { ...response, status: 'later' } : response;
}
