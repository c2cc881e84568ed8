import { setImmediate as turn } from 'node:timers/promises';
import { seededRandom, type SeededRandom } from '@undermoon/testkit';
import { type KnownDifference, findKnownDifference } from './known-differences.ts';
import {
  type Batch,
  CONNECTIONS,
  type ExpectedReply,
  type Step,
  formatProgram,
  type Unit,
} from './program.ts';
import { repliesAgree } from './reply-rules.ts';
import type { KeyInfo, Side } from './side.ts';

/** A mismatch between the proxy and the reference. */
export interface Difference {
  readonly kind: 'reply' | 'end' | 'data';
  /** The requests at which it was detected. */
  readonly at: string;
  readonly ours: string;
  readonly theirs: string;
}

/** Progress callbacks of a run. */
export interface RunWatcher {
  onBatch?(batch: Batch): void;
  onKnownDifference?(known: KnownDifference): void;
}

const REPLY_TIMEOUT_MS = 8000;
const CUTS_MAX = 3;
const SAME_TIME_MS = 60_000;

/** Runs programs against the proxy and the reference, and compares their replies and data. */
export class Runner {
  readonly #ours: Side;
  readonly #theirs: Side;
  readonly #known: readonly KnownDifference[];

  constructor(ours: Side, theirs: Side, known: readonly KnownDifference[]) {
    this.#ours = ours;
    this.#theirs = theirs;
    this.#known = known;
  }

  /** Empties the servers and reconnects on both sides. */
  async reset(): Promise<void> {
    await Promise.all([this.#ours.reset(), this.#theirs.reset()]);
  }

  /** Sends a batch to both sides. Returns the first difference, or `null` if there is none. */
  async runBatch(batch: Batch, watcher: RunWatcher = {}): Promise<Difference | null> {
    const cuts = seededRandom(batch.cutSeed);
    for (const pipeline of pipelines(batch.units)) {
      for (const step of pipeline.steps) {
        const found = await this.#runStep(step, cuts, watcher);
        if (found !== null) return found;
      }
      const found = await this.#checkClosed(pipeline.closes, pipeline.text);
      if (found !== null) return found;
      if (pipeline.isSweptAfter) await this.#sweep();
    }
    watcher.onBatch?.(batch);
    return this.#strayReply(batch);
  }

  /** Compares the data of both servers, and that of our replicas. */
  async compareData(): Promise<Difference | null> {
    await this.#sweep();
    const [ours, theirs] = await Promise.all([this.#ours.keys(), this.#theirs.keys()]);
    const scanned = (await this.#ours.scanned()).toSorted().join(' ');
    const expected = [...ours.keys()].toSorted().join(' ');
    if (scanned !== expected) {
      return { kind: 'data', at: 'a full SCAN', ours: scanned, theirs: expected };
    }
    const replicated = await this.#ours.replicaKeys();
    return (
      compareKeys('the key', ours, theirs) ??
      (replicated && compareKeys('the replica of', replicated, theirs))
    );
  }

  async #runStep(
    step: LabelledStep,
    cuts: SeededRandom,
    watcher: RunWatcher,
  ): Promise<Difference | null> {
    const bytes = Buffer.concat(step.requests.map((request) => request.bytes));
    await Promise.all([
      sendFragmented(this.#ours, step.connection, bytes, cuts),
      this.#theirs.connection(step.connection).send(bytes),
    ]);
    if (step.isBlocking) {
      await Promise.all([waitUntilBlocked(this.#ours, step), waitUntilBlocked(this.#theirs, step)]);
    }
    for (let connection = 0; connection < CONNECTIONS; connection++) {
      const due = step.due.filter((reply) => reply.connection === connection);
      const found = due.length === 0 ? null : await this.#compareReplies(connection, due, watcher);
      if (found !== null) return found;
    }
    return null;
  }

  async #compareReplies(
    connection: number,
    due: readonly LabelledReply[],
    watcher: RunWatcher,
  ): Promise<Difference | null> {
    const [ours, theirs] = await Promise.all(
      [this.#ours, this.#theirs].map((side) =>
        side.connection(connection).take(due.length, REPLY_TIMEOUT_MS),
      ),
    );
    for (const [i, { rule, text }] of due.entries()) {
      const [a, b] = [ours?.[i], theirs?.[i]];
      if (a !== undefined && b !== undefined) {
        if (repliesAgree(rule, a, b)) continue;
        const known = findKnownDifference(this.#known, text, a, b);
        if (known !== null) {
          watcher.onKnownDifference?.(known);
          continue;
        }
      }
      return { kind: 'reply', at: text, ours: formatReply(a), theirs: formatReply(b) };
    }
    return null;
  }

  /** Checks that both sides close the connection, then reopens it. */
  async #checkClosed(closes: number | null, text: string): Promise<Difference | null> {
    if (closes === null) return null;
    const [ours, theirs] = await Promise.all(
      [this.#ours, this.#theirs].map((side) => side.connection(closes).ends(REPLY_TIMEOUT_MS)),
    );
    if (ours !== true || theirs !== true) {
      return { kind: 'end', at: text, ours: `closed: ${ours}`, theirs: `closed: ${theirs}` };
    }
    await Promise.all([this.#ours.reconnect(closes), this.#theirs.reconnect(closes)]);
    return null;
  }

  async #sweep(): Promise<void> {
    await Promise.all([this.#ours.sweep(), this.#theirs.sweep()]);
  }

  async #strayReply(batch: Batch): Promise<Difference | null> {
    for (let index = 0; index < CONNECTIONS; index++) {
      const sides = [this.#ours, this.#theirs].map((side) => side.connection(index));
      if (sides.every(({ readyCount, isClosed }) => readyCount === 0 && !isClosed)) continue;
      const [ours = '', theirs = ''] = await Promise.all(
        sides.map(async (side) => {
          const [frame] = await side.take(side.readyCount === 0 ? 0 : 1, 0);
          return `connection ${index} ${side.isClosed ? 'closed' : 'open'}, unexpected reply: ${formatReply(frame)}`;
        }),
      );
      return { kind: 'end', at: formatProgram([batch]).join('; '), ours, theirs };
    }
    return null;
  }
}

interface LabelledReply extends ExpectedReply {
  readonly text: string;
}

interface LabelledStep extends Step {
  readonly due: readonly LabelledReply[];
}

interface Pipeline {
  readonly steps: readonly LabelledStep[];
  readonly closes: number | null;
  readonly isSweptAfter: boolean;
  readonly text: string;
}

/** Merges adjacent single-step units on the same connection into one write. */
function pipelines(units: readonly Unit[]): Pipeline[] {
  const joined: Pipeline[] = [];
  for (const unit of units) {
    const text = formatProgram([{ units: [unit], cutSeed: 0 }]).join('; ');
    const steps = unit.steps.map((step) => ({
      ...step,
      due: step.replies.map((reply) => ({ ...reply, text })),
    }));
    const last = joined.at(-1);
    const isOpen = last?.closes === null && !last.isSweptAfter;
    const merged = isOpen ? mergedStep(last.steps, steps) : null;
    const end = { closes: unit.closes, isSweptAfter: unit.isSweptAfter === true, text };
    if (merged === null) joined.push({ steps, ...end });
    else joined[joined.length - 1] = { steps: [merged], ...end };
  }
  return joined;
}

function mergedStep(a: readonly LabelledStep[], b: readonly LabelledStep[]): LabelledStep | null {
  const [first, ...firstRest] = a;
  const [second, ...secondRest] = b;
  if (first === undefined || second === undefined) return null;
  const isAlone = firstRest.length === 0 && secondRest.length === 0;
  if (!isAlone || first.connection !== second.connection || first.isBlocking || second.isBlocking) {
    return null;
  }
  return {
    ...first,
    requests: [...first.requests, ...second.requests],
    due: [...first.due, ...second.due],
  };
}

/** Splits the write at random positions, so that the proxy sees partial requests. */
async function sendFragmented(
  side: Side,
  index: number,
  bytes: Buffer,
  random: SeededRandom,
): Promise<void> {
  const connection = side.connection(index);
  const cuts = Array.from({ length: random.int(CUTS_MAX + 1) }, () => random.int(bytes.length + 1));
  let start = 0;
  for (const cut of [...cuts.toSorted((a, b) => a - b), bytes.length]) {
    if (cut === start) continue;
    await connection.send(bytes.subarray(start, cut));
    start = cut;
    // The proxy runs in this process. Yield so that it reads this part before the next one.
    if (cut < bytes.length) await turn();
  }
}

/** Resolves once the request is blocked on the server or has a reply. */
async function waitUntilBlocked(side: Side, { connection }: Step): Promise<void> {
  const deadline = performance.now() + REPLY_TIMEOUT_MS;
  while (performance.now() < deadline) {
    if (side.connection(connection).readyCount > 0) return;
    if (await side.hasBlockedClient()) return;
  }
}

function compareKeys(
  what: string,
  ours: ReadonlyMap<string, KeyInfo>,
  theirs: ReadonlyMap<string, KeyInfo>,
): Difference | null {
  for (const key of new Set([...ours.keys(), ...theirs.keys()])) {
    const [a, b] = [ours.get(key), theirs.get(key)];
    if (!isSameKey(a, b)) {
      const at = `${what} ${JSON.stringify(key)}`;
      return { kind: 'data', at, ours: formatKeyInfo(a), theirs: formatKeyInfo(b) };
    }
  }
  return null;
}

function isSameKey(a: KeyInfo | undefined, b: KeyInfo | undefined): boolean {
  if (a === undefined || b === undefined || a.digest !== b.digest) return false;
  if (a.expiryMs < 0 || b.expiryMs < 0) return a.expiryMs === b.expiryMs;
  return Math.abs(a.expiryMs - b.expiryMs) <= SAME_TIME_MS;
}

function formatKeyInfo(info: KeyInfo | undefined): string {
  return info === undefined ? 'no such key' : `value ${info.digest}, expiry ${info.expiryMs}`;
}

function formatReply(frame: Buffer | undefined): string {
  return frame === undefined ? '(none)' : JSON.stringify(frame.toString('latin1'));
}
