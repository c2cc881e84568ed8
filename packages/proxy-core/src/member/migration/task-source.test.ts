import type { MigrationRecord } from '@undermoon/migration/internal';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isTaken, withHandover, withoutAttempt, withRecordEntry } from './task-record.ts';
import {
  beginSource,
  cancelSource,
  isBlocking,
  type PeerStatus,
  type SourceEffect,
  type SourceEvent,
  type SourceTask,
  stepSource,
} from './task-source.ts';

const SLOTS = [[0, 99]] as const;

/** Simulates a source and a destination's record over a network that drops, delays and reorders messages. */
class MigrationModel {
  state: SourceTask;
  record: MigrationRecord = [];
  #process = 0;
  /** Requests that the destination has not processed yet, from any incarnation of the source. */
  readonly #requests: {
    verb: string;
    arg: string;
    attempt: string;
    process: number;
    phase: string;
  }[] = [];
  readonly #replies: {
    status: PeerStatus;
    ticket: string;
    process: number;
    phase: string;
    attempt: string;
  }[] = [];
  #ticket = '';
  #ticketCount = 0;
  #isPausing = false;

  constructor() {
    const { state, effects } = beginSource(true);
    this.state = state;
    this.#perform(effects);
  }

  get isServedBySource(): boolean {
    return !isBlocking(this.state) && this.state.phase !== 'handed-over';
  }

  /** Performs one possible action, selected by `choice`. */
  step(choice: number): void {
    const kind = choice % 8;
    const index = choice >> 3;
    if (kind <= 1) this.#read(index);
    else if (kind <= 3) this.#deliver(index);
    else if (kind === 4) this.#on({ kind: 'replied', status: 'no-reply' });
    else if (kind === 5) this.#advanceTransfer(index);
    else if (kind === 6 && index % 5 === 1) this.#on({ kind: 'paused' });
    else if (kind === 6 && index % 5 >= 3) this.#on({ kind: 'resumed' });
    else if (kind === 6 && index % 5 === 0) this.#restart();
    else if (kind === 6 && index % 11 === 1) this.record = [];
    else if (this.#isPausing) this.#on({ kind: 'timer' });
  }

  #on(event: SourceEvent): void {
    const { state, effects } = stepSource(this.state, event);
    if (state.phase !== this.state.phase) this.#isPausing = false;
    this.state = state;
    this.#perform(effects);
  }

  #perform(effects: readonly SourceEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'pause') this.#isPausing = true;
      if (effect.kind !== 'call') continue;
      const { phase } = this.state;
      const attempt = this.#attempt;
      const arg = effect.verb === 'take' ? this.#ticket : attempt;
      const request = { verb: effect.verb, arg, attempt, process: this.#process, phase };
      this.#requests.push(request);
    }
  }

  get #attempt(): string {
    return `${this.#process}-${this.state.attempt}`;
  }

  /** The destination processes a request, after an arbitrary delay. */
  #read(index: number): void {
    const [request] = this.#requests.splice(index % Math.max(1, this.#requests.length), 1);
    if (request === undefined) return;
    const status = this.#handle(request.verb, request.arg);
    this.#replies.push({ ...request, status, ticket: `${this.#ticketCount}` });
  }

  #handle(verb: string, arg: string): PeerStatus {
    if (isTaken(this.record, SLOTS)) return 'taken';
    if (verb === 'claim') this.record = withoutAttempt(this.record, SLOTS);
    if (verb === 'prepare') {
      this.record = withRecordEntry(this.record, {
        ranges: SLOTS,
        state: 'staged',
        attempt: `${++this.#ticketCount}`,
        run: 'r',
      });
      return 'ready';
    }
    if (verb === 'take') {
      this.record = withHandover(this.record, SLOTS, { attempt: arg, run: 'r' }) ?? this.record;
    }
    return isTaken(this.record, SLOTS) ? 'taken' : 'free';
  }

  /** Delivers a reply to the source, if it is still waiting for it. */
  #deliver(index: number): void {
    const [reply] = this.#replies.splice(index % Math.max(1, this.#replies.length), 1);
    if (reply === undefined || reply.process !== this.#process) return;
    if (reply.phase !== this.state.phase || reply.attempt !== this.#attempt) return;
    if (reply.status === 'ready') this.#ticket = reply.ticket;
    this.#on({ kind: 'replied', status: reply.status });
  }

  #advanceTransfer(index: number): void {
    const { attempt } = this.state;
    const kinds = ['copied', 'finished', 'finished', 'timed-out', 'copy-failed'] as const;
    this.#on({ kind: kinds[index % kinds.length] ?? 'copied', attempt });
  }

  #restart(): void {
    this.#process += 1;
    const { state, effects } = beginSource(false);
    this.state = state;
    this.#perform(effects);
  }
}

test('never has two owners and terminates despite lost messages, delays and restarts', async () => {
  let handovers = 0;
  await fc.assert(
    fc.property(fc.array(fc.nat(10_000), { minLength: 200, maxLength: 200 }), (choices) => {
      const model = new MigrationModel();
      for (const choice of choices) {
        model.step(choice);
        if (isTaken(model.record, SLOTS)) expect(model.isServedBySource).toBe(false);
      }
      if (model.state.phase === 'handed-over') handovers += 1;
    }),
    { numRuns: 500 },
  );
  expect(handovers).toBeGreaterThan(20);
});

test('returns the slots to the source if the destination restarts empty', () => {
  const handedOver: SourceTask = { ...beginSource(true).state, phase: 'handed-over' };
  const polling = stepSource(handedOver, { kind: 'timer' });
  expect(polling.effects).toEqual([{ kind: 'call', verb: 'claim' }]);
  for (const status of ['taken', 'pending', 'no-reply'] as const) {
    const { state, effects } = stepSource(polling.state, { kind: 'replied', status });
    expect(state.phase).toBe('handed-over');
    expect(effects).toMatchObject([{ kind: 'pause' }]);
  }
  const back = stepSource(polling.state, { kind: 'replied', status: 'free' });
  expect(back.state.phase).toBe('preparing');
});

test('delays the handover of a complete transfer until migrations are resumed', () => {
  const copying: SourceTask = { ...beginSource(true).state, phase: 'copying' };
  const paused = stepSource(copying, { kind: 'paused' }).state;
  const copied = stepSource(paused, { kind: 'copied', attempt: paused.attempt });
  expect(copied).toMatchObject({ state: { phase: 'copying' }, effects: [] });
  const resumed = stepSource(copied.state, { kind: 'resumed' });
  expect(resumed).toMatchObject({ state: { phase: 'blocking' }, effects: [{ kind: 'finish' }] });
});

test('blocks clients briefly at first, and longer only after repeated timeouts', () => {
  const copying: SourceTask = { ...beginSource(true).state, phase: 'copying' };
  const { attempt } = copying;
  let step = stepSource(copying, { kind: 'copied', attempt });
  for (const ms of [6, 6, 6, 12, 50, 250, 250]) {
    expect(step.effects).toEqual([{ kind: 'finish', ms }]);
    const { state } = stepSource(step.state, { kind: 'timed-out', attempt });
    expect(state.phase).toBe('copying');
    step = stepSource(state, { kind: 'timer' });
  }
});

test('confirms a cancellation only if the source knows that it owns the slots', () => {
  const { state } = beginSource(true);
  expect(cancelSource(state)).toMatchObject({ isCancelled: true, state: { phase: 'cancelled' } });
  expect(cancelSource(beginSource(false).state)).toBeNull();
  expect(cancelSource({ ...state, phase: 'committing' })).toBeNull();
  expect(cancelSource({ ...state, phase: 'handed-over' })).toMatchObject({ isCancelled: false });
});
