// A shard's side of the commit protocol. See docs/design/transactions.md for the rules that the comments name.
import { formatTransactionKey } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { errorReply } from '../../protocol/replies.ts';
import type { Hold, Master } from './hold.ts';
import type { Holds } from './holds.ts';
import {
  DONE,
  EMPTY,
  failWith,
  LATER,
  type Part,
  type Request,
  type Response,
} from './messages.ts';
import type { PartRun, ShardHost } from './ports.ts';
import { encodeListedEntries } from './redo.ts';
import type { Retention } from './retention.ts';

/** Clocks that differ by more than this do not share the instant of a transaction. */
const SKEW_MS = 50;
/** A part that runs without its record must reach the server within this time, so that no retry can have run before. */
const UNRECORDED_MS = 1000;
const REFUSALS_MAX = 10_000;

export class Participant {
  readonly #host: ShardHost;
  readonly #holds: Holds;
  readonly #retention: Retention;
  /** The last request of each transaction that has one in progress. They run one at a time. */
  readonly #running = new Map<string, Promise<Response>>();
  readonly #questions = new WeakSet<Promise<Response>>();
  /** The latest refusals, oldest first. A full server may evict their records. */
  readonly #refusals = new Set<string>();

  constructor(host: ShardHost, holds: Holds, retention: Retention) {
    this.#host = host;
    this.#holds = holds;
    this.#retention = retention;
  }

  /** A question does not count, or a shard that keeps asking would keep the transaction from being recovered. */
  isBusyWith(hold: Hold): boolean {
    const running = this.#running.get(hold.name);
    return running !== undefined && !this.#questions.has(running);
  }

  async handle(request: Request): Promise<Response> {
    if (request.verb === 'hello') return DONE;
    if (request.verb === 'sync' || request.verb === 'redo') return this.#handleForShard(request);
    const name = formatTransactionKey(request);
    const step = (): Promise<Response> => this.#step(request, this.#holds.all.get(name));
    const running = this.#running.get(name)?.then(step, step) ?? step();
    this.#running.set(name, running);
    if (request.verb === 'ask') this.#questions.add(running);
    let response: Response;
    try {
      response = await running;
    } finally {
      if (this.#running.get(name) === running) this.#running.delete(name);
    }
    if (request.needsSync !== true) return response;
    const hold = this.#holds.all.get(name);
    return (await hold?.master.whenSynced(hold.syncNumber)) === false ? LATER : response;
  }

  async #handleForShard({ verb, id, slot }: Request): Promise<Response> {
    const master = this.#findMaster([slot], false);
    if ('status' in master) return master;
    if (master.state === 'unfit') return DONE;
    if (verb === 'sync')
      return master.state === 'ready' && (await master.whenSynced()) ? DONE : LATER;
    const entries = await master.store.listRedo(id);
    return entries === null ? LATER : { status: 'done', body: encodeListedEntries(entries) };
  }

  async #step(request: Request, known: Hold | undefined): Promise<Response> {
    const { verb, part } = request;
    const hold = known?.master.isCurrent === true ? known : undefined;
    if (verb === 'release') return this.#release(hold);
    if (verb === 'forget') return await this.#forget(hold, request);
    const master =
      hold?.master ?? this.#findMaster(part?.slots ?? [request.slot], part?.isWholeShard === true);
    if ('status' in master) return master;
    if (hold === undefined && master.state === 'repairing') {
      // Until it knows better, it may have lost any transaction.
      if (part !== undefined || master.lostIds?.has(request.id) !== false) return LATER;
    }
    if (master.state === 'unfit' && hold === undefined)
      return part === undefined ? { status: 'refused' } : describeUnfit(master);
    if (verb === 'commit') return await this.#commit(master, request, hold);
    if (verb === 'abort' || verb === 'ask') return this.#settle(master, request, hold);
    // A refusal stays behind when its slot migrates, so a request from before the slot's return must not count.
    if (part === undefined || request.epoch < this.#host.importEpoch) return LATER;
    if (this.#refusals.size > 0 && this.#refusals.has(formatTransactionKey(part))) return LATER;
    if (hold === undefined ? request.needsLock === true : hold.state !== 'locked')
      return { status: 'busy' };
    const locked =
      hold === undefined ? await this.#holds.lock(master, part, request) : { hold, key: undefined };
    if ('status' in locked) return locked;
    if (verb === 'prepare') return await this.#prepare(locked.hold, part, request);
    const response = await (verb === 'read'
      ? this.#read(locked.hold, part, request)
      : this.#beginReads(locked.hold, part));
    if (response.status !== 'done') this.#holds.end(locked.hold);
    return { ...response, key: locked.key };
  }

  #findMaster(slots: readonly number[], isWholeShard: boolean): Master | Response {
    const server = this.#host.findServer(slots, isWholeShard);
    if (typeof server !== 'string') return server;
    const master = this.#holds.findMaster(server);
    if (master === undefined) return LATER;
    if (master.state !== 'unread') return master;
    return master.problem === null ? LATER : { ...describeUnfit(master), status: 'later' };
  }

  /** What was read under a lock is current only if no other server has become the master since. */
  #release(hold: Hold | undefined): Response {
    if (hold?.state !== 'locked') return LATER;
    this.#holds.end(hold);
    return hold.master.local.isOpen ? DONE : LATER;
  }

  async #read({ master }: Hold, part: Part, request: Request): Promise<Response> {
    const { store } = master;
    const { body = EMPTY, copies = EMPTY } = request;
    const [expiry, lent, read] = await Promise.all([
      part.isRead ? store.measureExpiry(part.keys, part.database) : DONE,
      store.lend(part),
      store.read(part, body, copies),
    ]);
    const failure = [expiry, lent, read].find(({ status }) => status !== 'done');
    return failure ?? { ...expiry, ...lent, body: read.body };
  }

  /** The coordinator goes on to check a watch, or to read the inputs of its commands. */
  async #beginReads(hold: Hold, { watched, spansDatabases, database }: Part): Promise<Response> {
    if (watched === undefined && spansDatabases !== true) return DONE;
    const { store } = hold.master;
    return this.#readBetweenImports(hold, async () =>
      watched === undefined ? DONE : store.measureExpiry(watched, database),
    );
  }

  #addTurn(part: Part, { importTurn, lockedMs }: Hold): Part {
    if (importTurn === undefined) return part;
    return { ...part, importTurn, lockedForMs: Math.ceil(this.#host.nowMs - lockedMs) };
  }

  /** Runs the first step on whose result a write depends. Its prepare fails if an import has had a turn since. */
  async #readBetweenImports(hold: Hold, read: () => Promise<Response>): Promise<Response> {
    const { store } = hold.master;
    const [turn, response] = await Promise.all([hold.importTurn ?? store.readImportTurn(), read()]);
    if (typeof turn !== 'string') return turn;
    hold.importTurn = turn;
    return response;
  }

  async #prepare(hold: Hold, part: Part, request: Request): Promise<Response> {
    const { store } = hold.master;
    const { body = EMPTY, copies = EMPTY, redo } = request;
    let response: Response;
    if (part.home === part.slot) {
      hold.isFinishing = true;
      const { backs, ...ran } = await store.runHome(this.#addTurn(part, hold), {
        body,
        copies,
        redo,
      });
      hold.backs = backs;
      response = ran;
    } else if (part.lent.length === 0 && part.isConditional !== true)
      response = await store.prepare(part, body);
    else {
      const lend = (): Promise<Response> => store.lend(part);
      const { found, ...lent } = await (part.isConditional === true
        ? this.#readBetweenImports(hold, lend)
        : lend());
      if (lent.status !== 'done') response = lent;
      else if (hold.state === 'locked')
        response = {
          ...lent,
          ...(await store.prepare(this.#addTurn({ ...part, found }, hold), body)),
        };
      else response = LATER;
    }
    hold.atMs = response.atMs;
    if (response.status === 'prepared') {
      hold.commands = body;
      hold.hasSavedKeys = response.hasSavedKeys === true;
      hold.enter('prepared');
    } else if (response.status === 'committed') this.#markCommitted(hold, response.body);
    else if (response.status === 'unknown') hold.enter('doubtful');
    else this.#holds.end(hold);
    return response.status === 'refused' ? LATER : response;
  }

  #markCommitted(hold: Hold, replies: Buffer | undefined): void {
    hold.commands = null;
    hold.replies = replies;
    hold.enter('committed');
    this.#holds.unlock(hold);
  }

  async #commit(master: Master, request: Request, hold: Hold | undefined): Promise<Response> {
    const { store } = master;
    if (hold?.replies !== undefined) return { status: 'committed', body: hold.replies };
    if (hold?.state !== 'prepared' || hold.commands === null) {
      // The server's answer shows that the replicas know (confirm-before-answer).
      const { status } = await store.settle(request, false);
      if (status === 'unknown' || status === 'prepared') return LATER;
      // Without a record, it has run and is forgotten, or the record is lost.
      const isKnown = status === 'committed' || hold?.state === 'committed';
      return { status: 'committed', isMissing: !isKnown || undefined };
    }
    const run: PartRun = {
      info: hold.info,
      commands: hold.commands,
      back: request.body ?? EMPTY,
      atMs: this.#chooseInstant(hold, request.atMs),
      hasSavedKeys: hold.hasSavedKeys,
      redo: request.redo,
    };
    hold.isFinishing = true;
    let response = await store.runPart(run);
    if (response.status === 'refused') response = await this.#runUnrecorded(hold, run, response);
    hold.mayHaveRun ||= response.status === 'unknown';
    if (response.status !== 'committed') {
      // A short delay is no problem, and after a switchover the next master runs it.
      if (hold.isStale && master.isCurrent && response.error !== hold.lastError) {
        this.#host.logger.warn(
          { transaction: hold.name, error: response.error },
          'a committed part cannot run yet',
        );
        hold.lastError = response.error;
      }
      return { ...LATER, error: response.error };
    }
    const { body, error, isMissing } = response;
    if (error !== undefined)
      this.#host.logger.error({ transaction: hold.name, error }, 'a value was not written back');
    this.#markCommitted(hold, body);
    return { status: 'committed', body, error, isMissing };
  }

  /**
   * Runs a part whose record the server has evicted. If it may have run already, its keys are evicted too, because they
   * must not keep their old values.
   */
  async #runUnrecorded(hold: Hold, run: PartRun, refusal: Response): Promise<Response> {
    const { store } = hold.master;
    const mayLackRecordUntilMs = (refusal.atMs ?? 0) + UNRECORDED_MS;
    if (!hold.mayHaveRun) return store.runPart({ ...run, mayLackRecordUntilMs });
    this.#host.logger.warn({ transaction: hold.name }, 'the record of a transaction is gone');
    const keys = refusal.mayBeEvicted === true ? hold.keys : [];
    const commands = Buffer.concat(
      keys.map((key) => encodeCommand(['UNLINK', Buffer.from(key, 'latin1')])),
    );
    const response = await store.runPart({ ...run, commands, back: EMPTY, mayLackRecordUntilMs });
    return { ...response, body: undefined, isMissing: true };
  }

  /** The shards share the instant that the coordinator names, unless this one's clock rules it out. */
  #chooseInstant({ atMs }: Hold, namedMs: number | undefined): number {
    const { wallMs } = this.#host;
    const ownMs = atMs ?? wallMs;
    const isShared =
      namedMs !== undefined && namedMs >= ownMs - SKEW_MS && namedMs <= wallMs + SKEW_MS;
    return isShared ? namedMs : ownMs;
  }

  /** Handles `abort` and `ask`. A shard that is not prepared makes sure that it never will be (record-refusal). */
  async #settle(master: Master, request: Request, hold: Hold | undefined): Promise<Response> {
    const { store } = master;
    const isAbort = request.verb === 'abort';
    const state = hold?.state;
    const isSafe = state === 'committed' || (state === 'prepared' && !isAbort);
    if (hold !== undefined && isAbort && state === 'prepared') this.#holds.unlock(hold);
    // The coordinator knows that a shard has turned the transaction away, so no refusal is needed.
    if (isAbort && request.mayRefuse !== true && state !== 'committed' && state !== 'doubtful') {
      if (state === 'prepared') await store.deleteRecords([request]);
      if (hold !== undefined) this.#holds.end(hold);
      return { status: 'aborted' };
    }
    const refuses = !isSafe && (request.mayRefuse === true || state === 'doubtful');
    const response = await store.settle(request, refuses, request.asker);
    if (response.status === 'unknown') return response;
    if (refuses && response.status !== 'committed') this.#noteRefusal(request);
    if (hold === undefined) return response;
    // The server may have evicted the record.
    if (isSafe && response.status === 'refused') {
      const isKnown = hold.info.home !== hold.info.slot || hold.backs !== undefined;
      const body = hold.backs?.get(request.asker ?? -1);
      return isKnown ? { status: state, atMs: hold.atMs, body } : LATER;
    }
    if (isSafe) return response;
    if (response.status === 'committed') this.#markCommitted(hold, undefined);
    else if (refuses) this.#holds.end(hold);
    return response;
  }

  #noteRefusal(request: Request): void {
    const name = formatTransactionKey(request);
    if (this.#refusals.has(name)) return;
    this.#host.logger.info({ transaction: name }, 'refused a transaction across shards');
    this.#refusals.add(name);
    const [oldest = ''] = this.#refusals;
    if (this.#refusals.size > REFUSALS_MAX) this.#refusals.delete(oldest);
  }

  async #forget(hold: Hold | undefined, { needsSync }: Request): Promise<Response> {
    if (hold?.state !== 'committed') return DONE;
    if (needsSync === true) this.#retention.keep(hold.master, hold.info);
    else if (!(await hold.master.store.deleteRecords([hold.info]))) return DONE;
    this.#holds.end(hold);
    return DONE;
  }
}

function describeUnfit({ local, problem }: Master): Response {
  const reason = `server ${local.address} cannot run commands across shards: ${problem}`;
  return failWith('rejected', errorReply(`ERR ${reason}; see "undermoon doctor"`));
}
