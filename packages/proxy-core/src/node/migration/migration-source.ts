import { encodeMigrationTask } from '@undermoon/cluster-meta';
import { type CopyFault, type CopySpeed, type SlotCopy, startSlotCopy } from '@undermoon/migration';
import type { RespValue } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { type CancelTimer, type Outcome, refuse } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';
import type { MovedSlots } from './task-routes.ts';
import type { TaskEnd } from './task-end.ts';
import { withRecordEntry } from './task-record.ts';
import {
  beginSource,
  cancelSource,
  isHolding,
  type PeerAnswer,
  type SourceEffect,
  type SourceEvent,
  type SourceTask,
  stepSource,
} from './task-source.ts';
import { DOUBT_MS_MAX, type MigrationContext } from './migration-context.ts';
import type { MoveVerb } from './migration-destination.ts';

/** The commands are those of the original undermoon, but with a version of their own. */
export const MOVE_VERSION = 'mgr-1.0';
export const SUBCOMMANDS = {
  claim: 'PRECHECK',
  prepare: 'PRESWITCH',
  take: 'FINALSWITCH',
} as const;
/** By then the code is as quick as it gets. */
const REHEARSALS = 10;
/** While clients go on writing, the copy may never catch up. */
const REHEARSAL_MS = 10;
/** Closing the connections of a copy takes milliseconds. */
const STOP_DELAY_MS = 100;

/** The source of a migration. `core/migration/task-source.ts` decides what it does. */
export class MigrationSource {
  readonly end: TaskEnd;
  readonly #context: MigrationContext;
  /** It makes the names of attempts different from those of an earlier process. */
  readonly #prefix: string;
  readonly #peer: RedisControlClient;
  #state: SourceTask;
  #copy: SlotCopy | null = null;
  #speed: CopySpeed = {};
  /** The destination wants to see it at the hand-over. */
  #ticket = '';
  #cancelTimer: CancelTimer = () => undefined;
  #isStopped = false;
  /** Whether clients have waited long enough for an answer of the destination. */
  #isWaitOver = false;
  #heldSince = 0;
  /** Steps that nobody was told of yet. */
  readonly #unreported: { readonly task: string; readonly from: string; readonly to: string }[] =
    [];
  #cancelWait: CancelTimer = () => undefined;

  constructor(end: TaskEnd, context: MigrationContext, isOwner: boolean, prefix: string) {
    this.end = end;
    this.#context = context;
    this.#prefix = prefix;
    this.#peer = new RedisControlClient({
      ...context,
      address: end.meta.dstProxyAddress,
      credentials: null,
      logins: context.controlCredentials,
      onDown: () => undefined,
    });
    const { state, effects } = beginSource(isOwner);
    this.#state = state;
    this.#heldSince = context.clock.monotonicMs();
    this.#limitWait();
    // The caller first asks for the routes of this object.
    setImmediate(() => {
      for (const effect of effects) this.#perform(effect);
    });
  }

  /** Who serves the slots; null: whoever the metadata says. */
  get owner(): MovedSlots['owner'] | null {
    if (isHolding(this.#state)) return { kind: this.#isWaitOver ? 'unknown' : 'open' };
    const { dstProxyAddress: address, epoch } = this.end.meta;
    const id = epoch * SLOT_COUNT + (this.end.ranges[0]?.[0] ?? 0);
    return this.#state.phase === 'given' ? { kind: 'proxy', address, id } : null;
  }

  /** The state of the migration as one line of `name=value`. */
  get line(): string {
    const { srcNodeAddress, dstNodeAddress } = this.end.meta;
    const slots = this.end.ranges.map(([start, to]) => `${start}-${to}`).join(',');
    const progress = this.#copy?.progress;
    const { phase, isPaused } = this.#state;
    const facts = {
      from: srcNodeAddress,
      to: dstNodeAddress,
      slots,
      phase: isPaused && (phase === 'preparing' || phase === 'copying') ? 'paused' : phase,
      attempt: this.#state.attempt,
      listed: progress?.keysListed ?? 0,
      total: progress?.keysTotal ?? 0,
      keys: progress?.keysCopied ?? 0,
      bytes: progress?.bytesSent ?? 0,
      lag: progress?.lagBytes ?? 0,
      follows: progress?.follows ?? 'writes',
      large: progress?.largeBytesLeft ?? 0,
    };
    return Object.entries(facts)
      .map(([name, value]) => `${name}=${value}`)
      .join(' ');
  }

  /** Why it does not get on at this moment; null: it does, or nobody knows. */
  get obstacle(): string | null {
    const silent = this.#copy?.progress.silent ?? null;
    if (silent === null) return null;
    return `${silent.address} has not answered for ${Math.floor(silent.ms / 1000)} s`;
  }

  /** Whether its server has keys that are served elsewhere. */
  get hasStrayKeys(): boolean {
    return this.#state.phase === 'given';
  }

  setSpeed(speed: CopySpeed): void {
    this.#speed = speed;
    this.#copy?.setSpeed(speed);
  }

  /** While it is paused no values are copied and nothing is handed over; what clients write is still passed on. */
  setPaused(isPaused: boolean): void {
    if (this.#state.isPaused === isPaused) return;
    if (isPaused) this.#copy?.pause();
    // From the hand-over on the copy must not write any more. One that fails lets it go on by itself.
    else if (this.#state.phase === 'copying') this.#copy?.resume();
    this.#on({ kind: isPaused ? 'paused' : 'resumed' });
  }

  /** Whether surely nobody else has taken the slots. */
  get isSureOwner(): boolean {
    const { phase } = this.#state;
    return phase !== 'asking' && phase !== 'handing' && phase !== 'given';
  }

  /** Null: it is not known yet. */
  cancel(): 'cancelled' | 'committed' | null {
    const step = cancelSource(this.#state);
    if (step === null) return null;
    this.#take(step);
    return step.isCancelled ? 'cancelled' : 'committed';
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#cancelWait();
    this.#peer.destroy();
    void this.#copy?.stop();
  }

  #on(event: SourceEvent): void {
    if (!this.#isStopped) this.#take(stepSource(this.#state, event));
  }

  #take({ state, effects }: ReturnType<typeof stepSource>): void {
    const before = this.#state;
    this.#state = state;
    if (before.phase !== state.phase) this.#onPhase(before);
    for (const effect of effects) this.#perform(effect);
    if (before.phase !== state.phase) this.#report(before);
  }

  #onPhase(before: SourceTask): void {
    const isGiven = this.#state.phase === 'given';
    const isHeld = isHolding(this.#state);
    this.#cancelTimer();
    if (isHeld !== isHolding(before)) this.#limitWait();
    if (isHeld && !isHolding(before)) this.#heldSince = this.#context.clock.monotonicMs();
    const isOtherRoute = isHeld !== isHolding(before) || isGiven !== (before.phase === 'given');
    if (isOtherRoute) this.#context.onRoutes();
  }

  /** Says what has happened, but only when no client waits: writing a line can take milliseconds on busy processors. */
  #report(before: SourceTask): void {
    const { clock, logger } = this.#context;
    const { phase } = this.#state;
    const task = this.end.id;
    this.#unreported.push({ task, from: before.phase, to: phase });
    if (isHolding(this.#state)) return;
    const heldMs = Math.round(clock.monotonicMs() - this.#heldSince);
    const steps = this.#unreported.splice(0);
    setImmediate(() => {
      if (isHolding(before))
        logger.info({ task, phase, heldMs }, 'commands for slots that move go on');
      for (const step of steps) logger.info(step, 'a move of slots goes on');
    });
    // The destination has executed everything before, so this can wait until clients have gone on.
    const copy = this.#copy;
    if (before.phase === 'handing') clock.after(STOP_DELAY_MS, () => void copy?.stop());
  }

  /** Nothing here rejects, because failures of others are values. */
  #perform(effect: SourceEffect): void {
    if (this.#isStopped) return;
    switch (effect.kind) {
      case 'call':
        void this.#call(effect.verb);
        break;
      case 'pause':
        this.#cancelTimer();
        this.#cancelTimer = this.#context.clock.after(effect.ms, () => this.#on({ kind: 'due' }));
        break;
      case 'copy':
        void this.#startCopy();
        break;
      case 'stop-copy':
        void this.#copy?.stop();
        this.#copy = null;
        break;
      case 'finish':
        if (this.#copy === null) this.#on({ kind: 'copy-failed', attempt: this.#state.attempt });
        else void this.#finish(this.#copy, effect.ms);
        break;
    }
  }

  #limitWait(): void {
    this.#cancelWait();
    this.#isWaitOver = false;
    if (!isHolding(this.#state)) return;
    this.#cancelWait = this.#context.clock.after(DOUBT_MS_MAX, () => {
      this.#isWaitOver = true;
      this.#context.complain(this.end, 'the destination does not say whether it has the slots');
      this.#context.onRoutes();
    });
  }

  async #call(verb: MoveVerb): Promise<void> {
    const asked = this.#state;
    const isNoted = verb !== 'prepare' || (await this.#noteGiving());
    const { answer, ticket, refusal } = isNoted ? await this.#ask(verb) : LATER;
    if (refusal !== '') this.#context.complain(this.end, `the destination's proxy: ${refusal}`);
    const isAwaited = this.#state.phase === asked.phase && this.#state.attempt === asked.attempt;
    // Something else has happened meanwhile, so this answer is useless.
    if (!isAwaited) return;
    if (answer === 'ready') this.#ticket = ticket;
    this.#on({ kind: 'answered', answer });
  }

  async #ask(verb: MoveVerb): Promise<PeerReply> {
    const words = encodeMigrationTask(this.end.task).split(' ');
    const word = verb === 'take' ? this.#ticket : `${this.#prefix}-${this.#state.attempt}`;
    const command = ['UMCTL', SUBCOMMANDS[verb], MOVE_VERSION, ...words, word];
    const said = await this.#peer.callRaw(command);
    const reply = await this.#context.relay(this.end, verb, word, said.ok ? said.value : null);
    return reply === null ? SILENT : peerReplyOf(reply);
  }

  /**
   * Writes into the server's record that the slots are being given away. So the keys that are left will be deleted,
   * whoever has this server then.
   */
  async #noteGiving(): Promise<boolean> {
    const { ranges, meta } = this.end;
    if (this.#context.runOf(meta.srcNodeAddress) === null) return false;
    const entry = { ranges, state: 'given', attempt: '', run: '' } as const;
    const store = this.#context.storeOf(meta.srcNodeAddress);
    const noted = await store.change((record) => withRecordEntry(record, entry));
    if (!noted.ok) this.#context.complain(this.end, noted.message);
    return noted.ok;
  }

  async #startCopy(): Promise<void> {
    const { clock, logger, credentials } = this.#context;
    const { meta, ranges: slots } = this.end;
    const { attempt } = this.#state;
    const taskId = this.#ticket;
    const copy = startSlotCopy({
      // The proxy rejects SWAPDB from clients, but sends `SWAPDB 0 0` itself to await the replica.
      detectSwapDb: false,
      // A server that was restarted without its data has nothing to copy.
      source: {
        address: meta.srcNodeAddress,
        credentials,
        run: this.#context.runOf(meta.srcNodeAddress),
      },
      shared: this.#context.sharedOf(meta.srcNodeAddress),
      destination: { address: meta.dstNodeAddress, credentials },
      slots,
      taskId,
      clock,
      logger,
      isDestinationSwept: true,
      // A new beginning would delete the keys at the destination, which may own the slots by then.
      limits: { restartsMax: 0 },
      isAllowed: async () => (await this.#ask('prepare')).ticket === taskId,
    });
    this.#copy = copy;
    copy.setSpeed(this.#speed);
    if (this.#state.isPaused) copy.pause();
    const ready = await copy.ready;
    if (ready.ok) await this.#rehearse(copy);
    else if (!this.#isStopped) this.#context.complain(this.end, ready.message);
    this.#on({ kind: ready.ok ? 'copied' : 'copy-failed', attempt });
  }

  /**
   * Goes through the steps of the hand-over before anybody has to wait for them. Code that was not used for a while takes several times as
   * long.
   */
  async #rehearse(copy: SlotCopy): Promise<void> {
    for (let count = 0; count < REHEARSALS; count++) {
      this.#context.onRoutes();
      await this.#catchUp(copy, REHEARSAL_MS);
      this.#goOn(copy);
      if (this.#isStopped || this.#copy !== copy) return;
      const { answer } = await this.#ask('prepare');
      // The hand-over will find out what is wrong.
      if (this.#isStopped || answer !== 'ready') return;
    }
  }

  async #finish(copy: SlotCopy, ms: number): Promise<void> {
    const { attempt } = this.#state;
    const finished = await this.#catchUp(copy, ms);
    const isLate = !finished.ok && finished.code === 'TIMED_OUT';
    if (isLate) this.#goOn(copy);
    else if (!finished.ok) this.#context.complain(this.end, finished.message);
    this.#on({ kind: finished.ok ? 'finished' : isLate ? 'late' : 'copy-failed', attempt });
  }

  /** Lets the destination get the writes of all commands that were sent to the source so far. After that the copy stands still. */
  async #catchUp(copy: SlotCopy, ms: number): Promise<Outcome<void, CopyFault>> {
    const { clock } = this.#context;
    const until = clock.monotonicMs() + ms;
    const isSettled = await new Promise<boolean>((resolve) => {
      clock.after(ms, () => resolve(false));
      void this.#context.settle(this.end.meta.srcNodeAddress).then(resolve);
    });
    const timeoutMs = until - clock.monotonicMs();
    if (isSettled && timeoutMs > 0) return copy.finish({ timeoutMs });
    return refuse('TIMED_OUT', 'the source has not answered all commands');
  }

  #goOn(copy: SlotCopy): void {
    copy.resume();
    if (this.#state.isPaused) copy.pause();
  }
}

interface PeerReply {
  readonly answer: PeerAnswer;
  /** The ticket of an attempt that is ready; otherwise empty. */
  readonly ticket: string;
  /** The error of a proxy that cannot take slots; otherwise empty. */
  readonly refusal: string;
}

const NOTHING = { ticket: '', refusal: '' } as const;
const SILENT: PeerReply = { ...NOTHING, answer: 'silent' };
const LATER: PeerReply = { ...NOTHING, answer: 'later' };

function peerReplyOf(reply: RespValue): PeerReply {
  if (reply.type === 'error') {
    const isLater = reply.value.startsWith('NOT_READY_FOR_SWITCHING');
    return isLater ? LATER : { answer: 'unable', ticket: '', refusal: reply.value };
  }
  const [word, ticket = ''] = reply.type === 'simple' ? reply.value.split(' ') : [];
  if (word === 'READY' && ticket !== '') return { answer: 'ready', ticket, refusal: '' };
  if (word === 'FREE') return { ...NOTHING, answer: 'free' };
  return word === 'TAKEN' ? { ...NOTHING, answer: 'taken' } : LATER;
}
