import fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  type MigrationRecord,
  isTaken,
  withHandover,
  withoutAttempt,
  withRecordEntry,
} from './task-record.ts';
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
    word: string;
    attempt: string;
    process: number;
    phase: string;
  }[] = [];
  readonly #answers: {
    answer: PeerStatus;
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
    return !isBlocking(this.state) && this.state.phase !== 'given';
  }

  /** Performs one possible action, selected by `choice`. */
  go(choice: number): void {
    const kind = choice % 8;
    const index = choice >> 3;
    if (kind <= 1) this.#read(index);
    else if (kind <= 3) this.#deliver(index);
    else if (kind === 4) this.#on({ kind: 'answered', answer: 'silent' });
    else if (kind === 5) this.#goOn(index);
    else if (kind === 6 && index % 5 === 1) this.#on({ kind: 'paused' });
    else if (kind === 6 && index % 5 >= 3) this.#on({ kind: 'resumed' });
    else if (kind === 6 && index % 5 === 0) this.#restart();
    else if (kind === 6 && index % 11 === 1) this.record = [];
    else if (this.#isPausing) this.#on({ kind: 'due' });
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
      const word = effect.verb === 'take' ? this.#ticket : attempt;
      const asked = { verb: effect.verb, word, attempt, process: this.#process, phase };
      this.#requests.push(asked);
    }
  }

  get #attempt(): string {
    return `${this.#process}-${this.state.attempt}`;
  }

  /** The destination processes a request, after an arbitrary delay. */
  #read(index: number): void {
    const [question] = this.#requests.splice(index % Math.max(1, this.#requests.length), 1);
    if (question === undefined) return;
    const answer = this.#answerTo(question.verb, question.word);
    this.#answers.push({ ...question, answer, ticket: `${this.#ticketCount}` });
  }

  #answerTo(verb: string, word: string): PeerStatus {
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
      this.record = withHandover(this.record, SLOTS, { attempt: word, run: 'r' }) ?? this.record;
    }
    return isTaken(this.record, SLOTS) ? 'taken' : 'free';
  }

  /** Delivers a reply to the source, if it is still waiting for it. */
  #deliver(index: number): void {
    const [heard] = this.#answers.splice(index % Math.max(1, this.#answers.length), 1);
    if (heard === undefined || heard.process !== this.#process) return;
    if (heard.phase !== this.state.phase || heard.attempt !== this.#attempt) return;
    if (heard.answer === 'ready') this.#ticket = heard.ticket;
    this.#on({ kind: 'answered', answer: heard.answer });
  }

  #goOn(index: number): void {
    const { attempt } = this.state;
    const kinds = ['copied', 'finished', 'finished', 'late', 'copy-failed'] as const;
    this.#on({ kind: kinds[index % kinds.length] ?? 'copied', attempt });
  }

  #restart(): void {
    this.#process += 1;
    const { state, effects } = beginSource(false);
    this.state = state;
    this.#perform(effects);
  }
}

test('never has two owners and terminates despite lost messages, delays and restarts', () => {
  let moved = 0;
  fc.assert(
    fc.property(fc.array(fc.nat(10_000), { minLength: 200, maxLength: 200 }), (choices) => {
      const move = new MigrationModel();
      for (const choice of choices) {
        move.go(choice);
        if (isTaken(move.record, SLOTS)) expect(move.isServedBySource).toBe(false);
      }
      if (move.state.phase === 'given') moved += 1;
    }),
    { numRuns: 500 },
  );
  expect(moved).toBeGreaterThan(20);
});

test('returns the slots to the source if the destination restarts empty', () => {
  const given: SourceTask = { ...beginSource(true).state, phase: 'given' };
  const asks = stepSource(given, { kind: 'due' });
  expect(asks.effects).toEqual([{ kind: 'call', verb: 'claim' }]);
  for (const answer of ['taken', 'later', 'silent', 'unable'] as const) {
    const { state, effects } = stepSource(asks.state, { kind: 'answered', answer });
    expect(state.phase).toBe('given');
    expect(effects).toMatchObject([{ kind: 'pause' }]);
  }
  const back = stepSource(asks.state, { kind: 'answered', answer: 'free' });
  expect(back.state.phase).toBe('preparing');
});

test('delays the handover of a complete transfer until migrations are resumed', () => {
  const copying: SourceTask = { ...beginSource(true).state, phase: 'copying' };
  const paused = stepSource(copying, { kind: 'paused' }).state;
  const copied = stepSource(paused, { kind: 'copied', attempt: paused.attempt });
  expect(copied).toMatchObject({ state: { phase: 'copying' }, effects: [] });
  const resumed = stepSource(copied.state, { kind: 'resumed' });
  expect(resumed).toMatchObject({ state: { phase: 'holding' }, effects: [{ kind: 'finish' }] });
});

test('blocks clients briefly at first, and longer only after repeated timeouts', () => {
  const copying: SourceTask = { ...beginSource(true).state, phase: 'copying' };
  const { attempt } = copying;
  let step = stepSource(copying, { kind: 'copied', attempt });
  for (const ms of [6, 6, 6, 12, 50, 250, 250]) {
    expect(step.effects).toEqual([{ kind: 'finish', ms }]);
    const { state } = stepSource(step.state, { kind: 'late', attempt });
    expect(state.phase).toBe('copying');
    step = stepSource(state, { kind: 'due' });
  }
});

test('confirms a cancellation only if the source knows that it owns the slots', () => {
  const { state } = beginSource(true);
  expect(cancelSource(state)).toMatchObject({ isCancelled: true, state: { phase: 'cancelled' } });
  expect(cancelSource(beginSource(false).state)).toBeNull();
  expect(cancelSource({ ...state, phase: 'handing' })).toBeNull();
  expect(cancelSource({ ...state, phase: 'given' })).toMatchObject({ isCancelled: false });
});
