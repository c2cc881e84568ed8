import type { PortKind } from '../routing/connection-label.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import type { LoopAnswer, LoopQuestion } from '../session/loop-question.ts';
import { ClientBalancer, type ClientBalancerParts, clientsOf } from './client-balancer.ts';
import type { LoopCounters } from '../stats/loop-counters.ts';
import type { LoopQuestions } from './ask-every-loop.ts';
import type { LoopThread } from './loop-thread.ts';
import type { ServingLoop } from '../serving/serving-loop.ts';
import { TableBarrier, type TableBarrierParts } from './table-barrier.ts';
import type { AcceptedConnection } from '../sockets/transport.ts';
import {
  type BackendStats,
  type DedicatedStats,
  type PubsubStats,
  addCounts,
  mergeBackends,
} from '../stats/proxy-stats.ts';

/**
 * The event loops of one proxy. The first one, on which this runs, accepts clients and makes all decisions. Each
 * other loop has a thread of its own. Without threads, everything goes directly to the first loop.
 */
export class LoopGroup {
  readonly #own: ServingLoop;
  #threads: readonly LoopThread[];
  readonly #counters: LoopCounters;
  readonly #barrier: TableBarrier;
  readonly #questions: LoopQuestions;
  /** Null: there is only one event loop. */
  readonly #balancer: ClientBalancer | null;

  constructor(parts: TableBarrierParts & ClientBalancerParts & { questions: LoopQuestions }) {
    this.#own = parts.own;
    this.#threads = parts.threads;
    this.#counters = parts.counters;
    this.#barrier = new TableBarrier(parts);
    this.#questions = parts.questions;
    this.#questions.begin(parts.own.answers);
    this.#balancer = parts.threads.length === 0 ? null : new ClientBalancer(parts);
  }

  get clientCount(): number {
    return this.clientCounts().reduce((sum, count) => sum + count, 0);
  }

  /** The number of clients on each event loop. */
  clientCounts(): readonly number[] {
    const counters = this.#counters;
    return [this.#own.clientCount, ...this.#threads.map((thread) => clientsOf(thread, counters))];
  }

  /** Gives a connection to one of the event loops. */
  accept(connection: AcceptedConnection, port: PortKind, id: number): void {
    const thread = this.#balancer?.choose() ?? null;
    if (thread === null) this.#own.accept(connection, port, id);
    else thread.serve(connection, port, id);
  }

  refuseClient(connection: AcceptedConnection): void {
    this.#own.refuseClient(connection);
  }

  /**
   * Changes the routing table. A single event loop does that at once; several do it when none of them uses the old
   * table any more.
   */
  useTable(table: RoutingTable): void {
    if (this.#threads.length === 0) this.#own.useTable(table);
    else this.#barrier.change(table);
  }

  onHeld(thread: LoopThread, generation: number): void {
    this.#barrier.onHeld(thread.index, generation);
  }

  onQuestion(thread: LoopThread, ask: number, question: LoopQuestion): void {
    this.#questions.onQuestion(thread, ask, question);
  }

  onAnswered(number: number, answer: LoopAnswer): void {
    this.#questions.onAnswer(number, answer);
  }

  backendStats(): readonly BackendStats[] {
    const own = this.#own.backendStats();
    return this.#threads.length === 0
      ? own
      : mergeBackends([own, ...this.#threads.map(({ stats }) => stats.backends)]);
  }

  dedicatedStats(): DedicatedStats {
    const own = this.#own.dedicatedStats();
    return this.#threads.reduce((sum, { stats }) => addCounts(sum, stats.dedicated), own);
  }

  pubsubStats(): PubsubStats {
    const own = this.#own.pubsubStats();
    return this.#threads.reduce((sum, { stats }) => addCounts(sum, stats.pubsub), own);
  }

  ask(question: LoopQuestion, take: (answer: LoopAnswer) => void = () => undefined): void {
    const all = this.#threads.length === 0 ? this.#own.answers : this.#questions;
    all.ask(question, take);
  }

  endClients(): void {
    this.#own.endClients();
    for (const thread of this.#threads) thread.order({ kind: 'drain' });
  }

  /** Closes everything. The promise resolves when the threads have ended. */
  async destroy(): Promise<void> {
    this.#barrier.destroy();
    this.#balancer?.destroy();
    this.#own.destroy();
    const threads = this.#threads;
    this.#threads = [];
    await Promise.all(threads.map((thread) => thread.end()));
  }
}
