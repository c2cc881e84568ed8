// Checkers for the history of one key with one writer, in the style of Jepsen: each compares the
// operations, in the order in which they were sent, with what the key holds at the end.

/** One command and its result. Times come from `performance.now()`. */
export interface Operation {
  readonly command: 'RPUSH' | 'INCR' | 'SET' | 'DEL' | 'GET';
  /** The value that RPUSH or SET wrote, unique within the key. `null` for other commands. */
  readonly value: string | null;
  /** `rejected`: known not to have been executed. `unknown`: may have been executed. */
  outcome: 'acknowledged' | 'rejected' | 'unknown';
  /** The reply as text. `null` if it was nil, or if there was none. */
  readonly reply: string | null;
  readonly endedAt: number;
  /** The client may have retried the command, so it may have been executed more than once. */
  readonly mayRepeat: boolean;
}

/** A difference between what the replies promised and what the server holds. */
export interface Violation {
  /** `phantom`: a value that was never written, or whose write was rejected. */
  readonly kind: 'lost' | 'stale' | 'duplicate' | 'reordered' | 'phantom' | 'unreadable';
  readonly message: string;
  /** When the operation concerned ended; 0 if there is none. */
  readonly at: number;
}

/** Checks that every acknowledged RPUSH is in the list once, in order, where its reply put it. */
export function checkList(history: readonly Operation[], list: readonly string[]): Violation[] {
  const violations: Violation[] = [];
  const positions = new Map<string | null, number[]>();
  for (const [index, value] of list.entries()) {
    positions.set(value, [...(positions.get(value) ?? []), index]);
  }
  // The lowest position of any element that was pushed later.
  let next = Infinity;
  for (const { value, outcome, reply, endedAt: at, mayRepeat } of history.toReversed()) {
    const report = (kind: Violation['kind'], problem: string): void => {
      violations.push({ kind, message: `element ${value} ${problem}`, at });
    };
    const found = positions.get(value) ?? [];
    positions.delete(value);
    const position = reply === null ? (found[0] ?? Infinity) : Number(reply) - 1;
    if (found.length > 1 && !mayRepeat) report('duplicate', `is present ${found.length} times`);
    if (outcome === 'rejected' && found.length > 0)
      report('phantom', 'was rejected but is present');
    if (outcome === 'acknowledged') {
      if (found.length === 0) report('lost', 'was acknowledged but is missing');
      else if (!found.includes(position)) report('reordered', `is not at index ${position}`);
      else if (position > next) report('reordered', 'follows an element that was pushed later');
    }
    next = Math.min(next, ...found);
  }
  for (const value of positions.keys()) {
    violations.push({ kind: 'phantom', message: `element ${value} was never pushed`, at: 0 });
  }
  return violations.toReversed();
}

/**
 * Checks that a counter never goes back and never exceeds the number of INCR commands.
 * @param allowLateWrites A write without a reply may take effect after later ones.
 */
export function checkCounter(
  history: readonly Operation[],
  final: string | null,
  allowLateWrites = false,
): Violation[] {
  const violations: Violation[] = [];
  const acknowledged: Operation[] = [];
  let max = 0;
  const observe = (count: number, at: number): void => {
    if (!(count <= max)) {
      violations.push({ kind: 'duplicate', message: `counted ${count}, at most ${max} sent`, at });
    }
    max = allowLateWrites ? Math.max(max, count) : count;
    const kept = acknowledged.findLastIndex(({ reply }) => Number(reply) <= count) + 1;
    for (const { reply, endedAt } of acknowledged.splice(kept)) {
      const message = `counter was ${reply} and went back to ${count}`;
      violations.push({ kind: 'lost', message, at: endedAt });
    }
  };
  for (const operation of history) {
    const { outcome, reply, endedAt, mayRepeat } = operation;
    if (mayRepeat) max = Infinity;
    if (outcome === 'rejected') continue;
    if (outcome === 'acknowledged') {
      observe(Number(reply) - 1, endedAt);
      acknowledged.push(operation);
    }
    max += 1;
  }
  observe(Number(final), 0);
  return violations;
}

/**
 * Checks that every GET, and the final value, reflects the last acknowledged SET or DEL.
 * @param allowLateWrites A write without a reply may take effect after later ones.
 */
export function checkRegister(
  history: readonly Operation[],
  final: string | null,
  allowLateWrites = false,
): Violation[] {
  const violations: Violation[] = [];
  const late = new Set<string | null>();
  let expected: (string | null)[] = [null];
  const isPossible = (value: string | null): boolean => expected.includes(value) || late.has(value);
  const describe = (value: string | null): string =>
    `read ${value}, expected one of ${JSON.stringify(expected)}`;
  for (const { command, value, outcome, reply, endedAt } of history) {
    if (command !== 'GET') {
      if (outcome === 'acknowledged') expected = [value];
      else if (outcome === 'unknown' && allowLateWrites) late.add(value);
      else if (outcome === 'unknown') expected.push(value);
    } else if (outcome === 'acknowledged') {
      if (!isPossible(reply))
        violations.push({ kind: 'stale', message: describe(reply), at: endedAt });
      else if (!allowLateWrites) expected = [reply];
    }
  }
  if (isPossible(final)) return violations;
  const message = describe(final);
  const writes = history.filter(({ command }) => command !== 'GET');
  const index = writes.findLastIndex(({ value }) => value === final);
  if (final !== null && (writes[index]?.outcome ?? 'rejected') === 'rejected') {
    return [...violations, { kind: 'phantom', message, at: 0 }];
  }
  const lost = writes.slice(index + 1).filter(({ outcome }) => outcome === 'acknowledged');
  if (lost.length === 0) violations.push({ kind: 'stale', message, at: 0 });
  for (const { endedAt } of lost) violations.push({ kind: 'lost', message, at: endedAt });
  return violations;
}
