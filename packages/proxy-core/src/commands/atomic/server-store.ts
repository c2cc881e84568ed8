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
import { errorReply, getBulkPayload } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import { lendKeys, readPart, runHome } from './borrow-steps.ts';
import { encodeExpiryProbe, parseExpiry } from './expiry-probe.ts';
import { isLifted, MemoryLimit } from './memory-limit.ts';
import { DONE, failWith, LATER, type Part, type Response, splitBulks } from './messages.ts';
import type { OpenedStore, PartRun, RecordName, ShardStore } from './ports.ts';
import { prepareParts } from './prepare-parts.ts';
import type { RedoEntry } from './redo.ts';
import { findRunKind, runParts } from './run-parts.ts';
import { call, encodeCall, encodeScript, type Server } from './server-calls.ts';
import * as records from './server-records.ts';
import { TurnBatcher } from './turn-batcher.ts';

/** An administrator can change the eviction policy, or turn the AOF on, at any time. */
const FACTS_MS = 1000;
/** What the name of a record counts for in a batch, so that one script can take them all. */
const NAME_BYTES = 256;
const REPLY_OTHER_VERSIONS = errorReply(
  'ERR the command needs to copy values between shards whose servers have different versions; finish their upgrade, or use the same {tag} in all its keys',
);
const REPLY_IMPORTING = errorReply('TRYAGAIN an import or a restore is writing to the shard');

interface Prepare {
  readonly part: Part;
  readonly body: Buffer;
  readonly count: number | undefined;
  readonly facts: records.ServerFacts;
}

export class ServerStore implements ShardStore, Server {
  readonly context: ProxyContext;
  readonly group: BackendGroup;
  readonly limit: MemoryLimit = new MemoryLimit(this);
  readonly #prepares: TurnBatcher<Prepare, Response>;
  readonly #runs: TurnBatcher<PartRun, Response>;
  readonly #deletions: TurnBatcher<readonly RecordName[], boolean>;
  #importTurn: Promise<string | Response> | null = null;
  #dumpVersion: number | null = null;
  #facts: records.ServerFacts | null = null;
  /** The `DataLoop.runningMs` at which they were requested. */
  #factsMs = 0;
  #fetching: Promise<records.ServerFacts | null> | null = null;

  /** @param context That of the standalone port. */
  constructor(context: ProxyContext, group: BackendGroup) {
    this.context = context;
    this.group = group;
    const { requests } = context.loop;
    this.#prepares = new TurnBatcher(requests, (all) => this.#prepareAll(all));
    this.#runs = new TurnBatcher(requests, (all) => runParts(this, all));
    this.#deletions = new TurnBatcher(requests, (all) => this.#deleteAll(all));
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
  ): Promise<scripts.RecordOptions | null> {
    const facts = await this.#getFacts();
    return facts && describeOptions(facts, info, count, records.createLineage);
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

  /** A read that is under way will do, because an earlier turn only makes a prepare fail. */
  readImportTurn(): Promise<string | Response> {
    return (this.#importTurn ??= this.#fetchImportTurn().finally(() => (this.#importTurn = null)));
  }

  async #fetchImportTurn(): Promise<string | Response> {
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
    const facts = await this.#getFacts();
    if (facts === null) return LATER;
    const kind = part.needsMemory ? 1 : 0;
    return await this.#prepares.add({ part, body, count, facts }, kind, body.length);
  }

  async #prepareAll(all: readonly Prepare[]): Promise<readonly Response[]> {
    let lineage: string | undefined;
    const getLineage = (): string => (lineage ??= records.createLineage());
    return await prepareParts(
      this,
      all.map(({ part, body, count, facts }) => ({
        part,
        body,
        options: describeOptions(facts, part, count, getLineage),
      })),
    );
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
    const bytes = run.commands.length + run.back.length + (run.redo?.length ?? 0);
    const response = await this.#runs.add(run, findRunKind(run), bytes);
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

  deleteRecords(names: readonly RecordName[]): Promise<boolean> {
    return this.#deletions.add(names, 0, NAME_BYTES * names.length);
  }

  async #deleteAll(all: readonly (readonly RecordName[])[]): Promise<boolean[]> {
    const keys: string[] = [];
    for (const names of all) for (const name of names) keys.push(formatTransactionKey(name));
    const reply = await call(this, encodeScript(scripts.DELETE_RECORDS, keys));
    return all.map(() => Buffer.isBuffer(reply));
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

function describeOptions(
  facts: records.ServerFacts,
  info: TransactionInfo & Partial<Part>,
  count: number | undefined,
  getLineage: () => string,
): scripts.RecordOptions {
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
    liftsLimit: !info.needsMemory || undefined,
    countsUses: facts.policy.endsWith('-lfu') || undefined,
    saves: info.isConditional === true ? saves : undefined,
    mayBeEvicted: evicts === 'allkeys' || undefined,
    lineage: isStamped ? getLineage() : undefined,
    run: isStamped ? facts.runId : undefined,
    count,
  };
}

function withoutEffect(response: Response): Response {
  return response.status === 'unknown' ? { ...response, status: 'later' } : response;
}
