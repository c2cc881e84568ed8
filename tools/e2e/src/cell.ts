import {
  chooseOperation,
  comparable,
  emptyValue,
  readOperation,
  parseCellValue,
  type CellKind,
  type CellValue,
  type Operation,
} from './operation.ts';
import type { SeededRandom } from '@undermoon/testkit';
import { normalizeReply } from './stock-client.ts';

/** Maximum number of candidate values per cell. Only dozens of consecutive lost replies exceed it. */
const VALUES_MAX = 256;

/** Maximum number of executions of one command: the first attempt plus 16 retries, in both clients. */
const EXECUTIONS_MAX = 17;

/** An operation in flight. */
export interface Attempt {
  readonly operation: Operation;
  readonly issuedAt: number;
}

/** Timestamps of a fault, from `performance.now()`. */
export interface FaultTimes {
  readonly faultAt: number;
  /** Time at which writes succeeded again. */
  readonly recoveredAt: number;
  /** Writes acknowledged this long before the fault have reached the replica. */
  readonly replicationLagMs: number;
}

interface Acknowledged {
  readonly value: CellValue;
  readonly issuedAt: number;
  readonly ackedAt: number;
}

/**
 * Models a few keys in one slot that have a single writer, and tracks the values they may have. Without a fault,
 * every reply must be consistent with the earlier ones. After `beginFault`, acknowledged writes may be lost and
 * commands may run more than once, until `adopt` sets a new baseline.
 */
export class Cell {
  readonly id: string;
  readonly kind: CellKind;
  readonly key: string;
  /** Number of acknowledged writes that `adopt` found to be lost. Only counted for strings and counters. */
  lostCount = 0;
  #values: readonly CellValue[];
  #tokenCount = 0;
  #isFaulty = false;
  #acknowledged: Acknowledged[] = [];
  /** String values written during a fault that got no reply. */
  #unanswered = new Set<CellValue>();
  #countMax = 0;

  constructor(name: { readonly label: string; readonly id: string }, kind: CellKind, tag: string) {
    this.id = name.id;
    this.kind = kind;
    this.key = `${name.label}:${kind}:${name.id}:{${tag}}`;
    this.#values = [emptyValue(kind)];
  }

  choose(random: SeededRandom): Operation {
    this.#tokenCount += 1;
    const token = `${this.id}.${this.#tokenCount}`;
    const operation = chooseOperation(this.kind, { key: this.key, random, token });
    if (this.kind === 'counter' && operation.isWrite) {
      const { value } = operation.apply(0);
      this.#countMax += EXECUTIONS_MAX * Number(value);
    }
    return operation;
  }

  read(): Operation {
    return readOperation(this.kind, this.key);
  }

  /** Checks a reply. Returns a description of the violation, or `null` if there is none. */
  onReply({ operation, issuedAt }: Attempt, reply: unknown, at: number): string | null {
    if (operation.isWrite) this.#remember(operation, reply, { issuedAt, ackedAt: at });
    if (this.#isFaulty) return this.#foreignToken(reply);
    const seen = comparable(reply, operation.shape);
    const effects = this.#values.map((value) => operation.apply(value));
    const matching = effects.filter((effect) => {
      return comparable(effect.reply, operation.shape) === seen;
    });
    if (matching.length > 0) {
      this.#values = distinct(matching.map(({ value }) => value));
      return null;
    }
    const expected = effects.map((effect) => comparable(effect.reply, operation.shape));
    return `${operation.args.join(' ')}: got ${seen}, expected ${expected.join(' or ')}`;
  }

  /**
   * Records a command that got no reply. It may have been executed, and during a fault it may still execute later:
   * ioredis resends a timed-out command when it switches nodes.
   */
  onNoReply({ operation }: Attempt): void {
    if (this.#isFaulty && this.kind === 'text' && operation.isWrite) {
      this.#unanswered.add(operation.apply(null).value);
    }
    const effects = this.#values.map((value) => operation.apply(value).value);
    this.#values = distinct([...this.#values, ...effects]).slice(-VALUES_MAX);
  }

  beginFault(): void {
    this.#isFaulty = true;
  }

  /**
   * Uses a value read after a fault as the new baseline. Returns a violation that the fault cannot explain, or
   * `null`.
   */
  adopt(reply: unknown, times: FaultTimes): string | null {
    const value = parseCellValue(this.kind, reply);
    const wrong = this.#foreignToken(reply) ?? this.#outOfBounds(value, times);
    this.#values = [value];
    this.#acknowledged = [];
    this.#unanswered.clear();
    this.#isFaulty = false;
    if (this.kind === 'counter') this.#countMax = Number(value ?? 0);
    return wrong;
  }

  /** Records acknowledged writes for the cell kinds whose values are ordered. */
  #remember(operation: Operation, reply: unknown, times: Omit<Acknowledged, 'value'>): void {
    if (this.kind === 'text') {
      const { value } = operation.apply(null);
      if (value !== null) this.#acknowledged.push({ value, ...times });
    } else if (this.kind === 'counter') {
      this.#acknowledged.push({ value: Number(normalizeReply(reply)), ...times });
    }
    if (!this.#isFaulty) this.#acknowledged = this.#acknowledged.slice(-200);
  }

  #outOfBounds(value: CellValue, times: FaultTimes): string | null {
    // A late write may overwrite values that were acknowledged in the meantime.
    if (this.#unanswered.has(value)) return null;
    const rank = (item: CellValue): number => this.#getRank(item);
    const found = rank(value);
    const newest = Math.max(0, ...this.#acknowledged.map((write) => rank(write.value)));
    if (found < newest) {
      this.lostCount += this.#acknowledged.filter((write) => rank(write.value) > found).length;
    }
    const mustRemain = this.#acknowledged.filter(
      ({ issuedAt, ackedAt }) =>
        ackedAt < times.faultAt - times.replicationLagMs || issuedAt > times.recoveredAt,
    );
    const lost = mustRemain.find((write) => rank(write.value) > found);
    if (lost !== undefined) {
      const moment = Math.round(lost.ackedAt - times.faultAt);
      return `${this.key} holds ${JSON.stringify(value)}, but ${JSON.stringify(lost.value)} was acknowledged ${moment} ms after the fault (recovered after ${Math.round(times.recoveredAt - times.faultAt)} ms)`;
    }
    if (this.kind === 'counter' && found > this.#countMax) {
      return `${this.key} holds ${found}, more than was ever added (${this.#countMax})`;
    }
    return null;
  }

  /** Returns the position of a value in write order, or 0 for unordered kinds. */
  #getRank(value: CellValue): number {
    if (this.kind === 'counter') return Number(value ?? 0);
    if (this.kind === 'text' && typeof value === 'string') {
      return Number(value.slice(value.indexOf('.') + 1));
    }
    return 0;
  }

  /** Detects a reply that was delivered to the wrong command: it contains another cell's token. */
  #foreignToken(reply: unknown): string | null {
    const text = JSON.stringify(normalizeReply(reply));
    for (const [token, id] of text.matchAll(/\b(c\d+)\.\d+/g)) {
      if (id !== this.id) return `${this.key}: got ${token}, which was written to another key`;
    }
    return null;
  }
}

function distinct(values: readonly CellValue[]): readonly CellValue[] {
  if (values.length < 2) return values;
  return [...new Map(values.map((value) => [JSON.stringify(value), value])).values()];
}
