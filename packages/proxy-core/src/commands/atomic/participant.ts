// A shard's side of the commit protocol. See docs/design/transactions.md for the rules that the comments name.
import { formatTransactionKey } from '@undermoon/migration/internal';
import { errorReply } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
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
import {
  deleteRecord,
  lendKeys,
  readPart,
  runHome,
  runPart,
  settleRecord,
  storePart,
} from './server-steps.ts';
import { checkServed, findLocalServer } from './shard-map.ts';

const REPLY_OTHER_VERSIONS = errorReply(
  'ERR the command needs to copy values between shards whose servers have different versions; finish their upgrade, or use the same {tag} in all its keys',
);

export class Participant {
  readonly #holds: Holds;
  /** The context of the cluster port. */
  readonly #context: ProxyContext;
  /** The last request of each transaction that has one in progress. They run one at a time. */
  readonly #running = new Map<string, Promise<Response>>();
  /** The epoch of the last migration to this proxy. */
  #importEpoch = 0;

  constructor(holds: Holds, context: ProxyContext) {
    this.#holds = holds;
    this.#context = context;
  }

  onTableChange(): void {
    for (const { slots } of this.#context.table.meta?.local ?? []) {
      for (const { tag } of slots)
        if (tag.kind === 'importing')
          this.#importEpoch = Math.max(this.#importEpoch, tag.meta.epoch);
    }
    this.#holds.updateMasters();
  }

  isBusyWith(hold: Hold): boolean {
    return this.#running.has(hold.name);
  }

  async handle(request: Request): Promise<Response> {
    if (request.verb === 'hello')
      return this.#holds.isUnsupported || this.#context.options.commitsAtomically === 0
        ? { status: 'unsupported' }
        : DONE;
    const name = formatTransactionKey(request);
    const step = (): Promise<Response> => this.#step(request, this.#holds.all.get(name));
    const running = this.#running.get(name)?.then(step, step) ?? step();
    this.#running.set(name, running);
    try {
      return await running;
    } finally {
      if (this.#running.get(name) === running) this.#running.delete(name);
    }
  }

  async #step(request: Request, known: Hold | undefined): Promise<Response> {
    const { verb, part } = request;
    const hold = known?.master.tenure === known?.master.gate.tenure ? known : undefined;
    if (verb === 'release') return this.#release(hold);
    if (verb === 'forget') return this.#forget(hold);
    const master = hold?.master ?? this.#findMaster(part?.slots ?? [request.slot]);
    if ('status' in master) return master;
    if (verb === 'commit') return this.#commit(master, request, hold);
    if (verb === 'abort' || verb === 'ask') return this.#settle(master, request, hold);
    // A refusal stays behind when its slot migrates, so a request from before the slot's return must not count.
    if (part === undefined || request.epoch < this.#importEpoch) return LATER;
    if (hold === undefined ? request.needsLock === true : hold.state !== 'locked')
      return { status: 'busy' };
    const locked =
      hold === undefined
        ? await this.#holds.lock(master, part, request.mayWait === true)
        : { hold, key: undefined };
    if ('status' in locked) return locked;
    if (verb === 'lock') return { status: 'done', key: locked.key };
    const response = await (verb === 'read'
      ? this.#read(locked.hold, part, request)
      : this.#prepare(locked.hold, part, request));
    return { ...response, dumpVersion: master.dumpVersion };
  }

  #findMaster(slots: readonly number[]): Master | Response {
    const served = checkServed(this.#context, slots);
    if (served !== DONE) return served;
    const group = findLocalServer(this.#context, slots[0] ?? -1);
    const master = group && this.#holds.findMaster(group.address);
    if (master?.state === 'unsupported') return { status: 'unsupported' };
    return master?.state === 'ready' ? master : LATER;
  }

  /** What was read under a lock is current only if no other server has become the master since. */
  #release(hold: Hold | undefined): Response {
    if (hold?.state !== 'locked') return LATER;
    this.#holds.end(hold);
    return hold.master.gate.isOpen ? DONE : LATER;
  }

  async #read(
    hold: Hold,
    part: Part,
    { body = EMPTY, copies = EMPTY }: Request,
  ): Promise<Response> {
    const { server } = hold.master;
    const [lent, read] = await Promise.all([
      lendKeys(server, part),
      readPart(server, part, body, copies),
    ]);
    const failure = [lent, read].find(({ status }) => status !== 'done');
    if (failure === undefined) return { ...read, copies: lent.copies };
    this.#holds.end(hold);
    return failure;
  }

  async #prepare(hold: Hold, part: Part, request: Request): Promise<Response> {
    const { server, dumpVersion } = hold.master;
    const { body = EMPTY, copies = EMPTY } = request;
    let response: Response;
    if (part.home !== part.slot) {
      const lent = await lendKeys(server, part);
      const mayStore = lent.status === 'done' && hold.state === 'locked';
      const stored = mayStore ? await storePart(server, part, body, part.needsMemory) : null;
      response =
        stored === null
          ? lent.status === 'done'
            ? LATER
            : lent
          : { ...stored, copies: lent.copies };
    } else if (dumpVersion > (part.dumpVersionMax ?? Infinity))
      response = failWith('rejected', REPLY_OTHER_VERSIONS);
    else {
      hold.isFinishing = true;
      response = await runHome(server, part, body, copies);
    }
    if (response.status === 'prepared') {
      hold.commands = body;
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
    const { server } = master;
    if (hold?.replies !== undefined) return { status: 'committed', body: hold.replies };
    if (hold?.state !== 'prepared' || hold.commands === null) {
      // It has run, and may be forgotten. The server's answer shows that the replicas know (confirm-before-answer).
      const { status } = await settleRecord(server, request, false);
      return status === 'unknown' || status === 'prepared' ? LATER : { status: 'committed' };
    }
    const { info, commands } = hold;
    hold.isFinishing = true;
    let response = await runPart(server, info, commands, request.body ?? EMPTY);
    if (response.status === 'refused' && !hold.mayHaveRun) {
      // The server has evicted the record.
      await storePart(server, info, commands, false);
      response = await runPart(server, info, commands, request.body ?? EMPTY);
    }
    hold.mayHaveRun ||= response.status === 'unknown';
    if (response.status !== 'committed' && response.status !== 'refused')
      return { ...LATER, error: response.error };
    this.#markCommitted(hold, response.body);
    return { status: 'committed', body: response.body };
  }

  /** Handles `abort` and `ask`. A shard that is not prepared makes sure that it never will be (record-refusal). */
  async #settle(master: Master, request: Request, hold: Hold | undefined): Promise<Response> {
    const { server } = master;
    const isAbort = request.verb === 'abort';
    const state = hold?.state;
    const isSafe = state === 'committed' || (state === 'prepared' && !isAbort);
    if (hold !== undefined && isAbort && state === 'prepared') this.#holds.unlock(hold);
    // The coordinator knows that a shard has turned the transaction away, so no refusal is needed.
    if (isAbort && request.mayRefuse !== true && state !== 'committed' && state !== 'doubtful') {
      if (state === 'prepared') await deleteRecord(server, request);
      if (hold !== undefined) this.#holds.end(hold);
      return { status: 'aborted' };
    }
    const refuses = !isSafe && (request.mayRefuse === true || state === 'doubtful');
    const response = await settleRecord(server, request, refuses, request.asker);
    if (hold === undefined || response.status === 'unknown') return response;
    // The server may have evicted the record.
    if (isSafe) return response.status === 'refused' ? { status: state } : response;
    if (response.status === 'committed') this.#markCommitted(hold, undefined);
    else if (refuses) this.#holds.end(hold);
    return response;
  }

  async #forget(hold: Hold | undefined): Promise<Response> {
    if (hold?.state === 'committed' && (await deleteRecord(hold.master.server, hold.info)))
      this.#holds.end(hold);
    return DONE;
  }
}
