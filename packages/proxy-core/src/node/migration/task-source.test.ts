import fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  type MoveRecord,
  isTaken,
  takenOver,
  withoutAttempt,
  withRecordEntry,
} from './task-record.ts';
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

const SLOTS = [[0, 99]] as const;

/** A source and the record of a destination, between which words are lost, late, and come in any order. */
class Move {
  state: SourceTask;
  record: MoveRecord = [];
  #process = 0;
  /** Questions that the destination has not read yet, of any process of the source. */
  readonly #questions: {
    verb: string;
    word: string;
    attempt: string;
    process: number;
    phase: string;
  }[] = [];
  readonly #answers: {
    answer: PeerAnswer;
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
    return !isHolding(this.state) && this.state.phase !== 'given';
  }

  /** One thing that can happen, chosen by a number. */
  go(choice: number): void {
    const kind = choice % 8;
    const index = choice >> 3;
    if (kind <= 1) this.#read(index);
    else if (kind <= 3) this.#hear(index);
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
      this.#questions.push(asked);
    }
  }

  get #attempt(): string {
    return `${this.#process}-${this.state.attempt}`;
  }

  /** The destination reads a question, as late as it likes. */
  #read(index: number): void {
    const [question] = this.#questions.splice(index % Math.max(1, this.#questions.length), 1);
    if (question === undefined) return;
    const answer = this.#answerTo(question.verb, question.word);
    this.#answers.push({ ...question, answer, ticket: `${this.#ticketCount}` });
  }

  #answerTo(verb: string, word: string): PeerAnswer {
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
      this.record = takenOver(this.record, SLOTS, { attempt: word, run: 'r' }) ?? this.record;
    }
    return isTaken(this.record, SLOTS) ? 'taken' : 'free';
  }

  /** An answer reaches the source, if it still waits for it. */
  #hear(index: number): void {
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

test('whatever is lost, late or started again, there are never two owners, and it ends', () => {
  let moved = 0;
  fc.assert(
    fc.property(fc.array(fc.nat(10_000), { minLength: 200, maxLength: 200 }), (choices) => {
      const move = new Move();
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

test('a destination that lost its memory gives the slots back', () => {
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

test('a copy that is complete is handed over only when moves are no longer paused', () => {
  const copying: SourceTask = { ...beginSource(true).state, phase: 'copying' };
  const paused = stepSource(copying, { kind: 'paused' }).state;
  const copied = stepSource(paused, { kind: 'copied', attempt: paused.attempt });
  expect(copied).toMatchObject({ state: { phase: 'copying' }, effects: [] });
  const resumed = stepSource(copied.state, { kind: 'resumed' });
  expect(resumed).toMatchObject({ state: { phase: 'holding' }, effects: [{ kind: 'finish' }] });
});

test('clients are held for a short time at first, and longer only if that is never enough', () => {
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

test('a promise to the broker is given only by who knows that it owns the slots', () => {
  const { state } = beginSource(true);
  expect(cancelSource(state)).toMatchObject({ isCancelled: true, state: { phase: 'cancelled' } });
  expect(cancelSource(beginSource(false).state)).toBeNull();
  expect(cancelSource({ ...state, phase: 'handing' })).toBeNull();
  expect(cancelSource({ ...state, phase: 'given' })).toMatchObject({ isCancelled: false });
});
