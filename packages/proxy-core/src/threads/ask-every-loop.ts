import { type LoopAnswer, type LoopQuestion, mergeAnswers } from '../session/loop-question.ts';
import type { LoopThread } from './loop-thread.ts';
import type { AllLoops } from '../request/proxy-context.ts';

interface Pending {
  /** How many event loops have not answered yet. */
  left: number;
  readonly answers: LoopAnswer[];
  readonly take: (answer: LoopAnswer) => void;
}

/**
 * Asks all event loops of a proxy with threads. Every question passes through the first loop, where this runs. All
 * loops are asked in the same turn, so a client that is moving is found exactly once: either it has not left, or its
 * new loop heard of it before the question.
 */
export class LoopQuestions implements AllLoops {
  readonly #threads: readonly LoopThread[];
  #own: AllLoops | null = null;
  /**
   * Its size is limited, because each client waits for only one answer. Others come from scripts that were just
   * loaded.
   */
  readonly #pending = new Map<number, Pending>();
  #lastNumber = 0;

  constructor(threads: readonly LoopThread[]) {
    this.#threads = threads;
  }

  /** Has to be called once, before the first question. */
  begin(own: AllLoops): void {
    this.#own = own;
  }

  ask(question: LoopQuestion, take: (answer: LoopAnswer) => void): void {
    const number = ++this.#lastNumber;
    this.#pending.set(number, { left: this.#threads.length + 1, answers: [], take });
    for (const thread of this.#threads) thread.order({ kind: 'question', number, question });
    this.#own?.ask(question, (answer) => this.onAnswer(number, answer));
  }

  onQuestion(thread: LoopThread, ask: number, question: LoopQuestion): void {
    this.ask(question, (answer) => thread.order({ kind: 'answers', ask, answer }));
  }

  onAnswer(number: number, answer: LoopAnswer): void {
    const pending = this.#pending.get(number);
    if (pending === undefined) return;
    pending.answers.push(answer);
    if (--pending.left > 0) return;
    this.#pending.delete(number);
    pending.take(mergeAnswers(pending.answers));
  }
}

/** The same for an event loop in a thread, which asks through the first loop. */
export class RemoteQuestions implements AllLoops {
  readonly #send: (ask: number, question: LoopQuestion) => void;
  readonly #waiting = new Map<number, (answer: LoopAnswer) => void>();
  #nextAsk = 1;

  constructor(send: (ask: number, question: LoopQuestion) => void) {
    this.#send = send;
  }

  ask(question: LoopQuestion, take: (answer: LoopAnswer) => void): void {
    const ask = this.#nextAsk++;
    this.#waiting.set(ask, take);
    this.#send(ask, question);
  }

  onAnswers(ask: number, answer: LoopAnswer): void {
    const take = this.#waiting.get(ask);
    this.#waiting.delete(ask);
    take?.(answer);
  }
}
