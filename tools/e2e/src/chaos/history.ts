// Checks what clients observed of one list. They append unique values with RPUSH, whose reply is the position of the
// value, and read the length with LLEN. The list that remains after recovery shows which writes survived.

/** One command. Times are milliseconds on a common monotonic clock. */
export interface Operation {
  /** The node that the command was sent to. */
  readonly node: string;
  /** The appended value, or `null` for a read. */
  readonly value: string | null;
  readonly startedAt: number;
  readonly endedAt: number;
  /** The length of the list according to the reply, or `null` if the command failed. */
  readonly length: number | null;
  /** Why the command failed. Only `MOVED` proves that it was not executed. */
  readonly error?: string;
}

/** A broken guarantee. */
export interface Violation {
  readonly kind: 'split-brain' | 'lost-write' | 'stale-read' | 'dirty-read' | 'corrupt-list';
  readonly message: string;
  /** The operations that prove it. */
  readonly evidence: readonly Operation[];
}

/** The result of `checkHistory`. */
export interface HistoryReport {
  readonly acknowledged: number;
  /** Number of acknowledged writes that are missing, including those that `maxLossMs` permits. */
  readonly lost: number;
  /** Age of the oldest lost write at the time its master accepted the last one. */
  readonly lossMs: number;
  /** Number of times that another node acknowledged a write than the one before. */
  readonly masterChanges: number;
  readonly violations: readonly Violation[];
}

type Success = Operation & { readonly length: number };
type IsKept = (write: Operation) => boolean;

/**
 * Checks the history of one list.
 * @param finalList The contents of the list after all operations have ended.
 * @param maxLossMs The limit for `lossMs`, or `null` if nothing that a client has written or read may be lost.
 */
export function checkHistory(
  history: readonly Operation[],
  finalList: readonly string[],
  maxLossMs: number | null,
): HistoryReport {
  const operations = history.toSorted((a, b) => a.startedAt - b.startedAt);
  const writes = operations.filter(isAcknowledgedWrite);
  const values = new Set<string | null>(finalList);
  const isKept: IsKept = ({ value }) => values.has(value);
  const losses = groupLosses(operations, isKept);
  const violations = [
    ...findOutdatedReplies(operations, writes.filter(isKept)),
    ...findForks(writes, isKept),
    ...losses
      .filter((loss) => maxLossMs === null || measureSpanMs(loss) > maxLossMs)
      .map((loss): Violation => {
        const message = `${loss.length} writes that ${loss[0]?.node} acknowledged over ${measureSpanMs(loss)} ms are lost`;
        return { kind: 'lost-write', message, evidence: loss };
      }),
    ...(maxLossMs === null ? findDirtyReads(operations, finalList) : []),
    ...findCorruption(operations, finalList),
  ];
  const lossMs = Math.max(0, ...losses.map(measureSpanMs));
  const masterChanges = writes
    .slice(1)
    .filter(({ node }, index) => node !== writes[index]?.node).length;
  return {
    acknowledged: writes.length,
    lost: losses.flat().length,
    lossMs,
    masterChanges,
    violations,
  };
}

/** Checks whether an operation is a write that succeeded. */
export function isAcknowledgedWrite(operation: Operation): operation is Success {
  return operation.value !== null && operation.length !== null;
}

/** Returns the longest time after `since` that ended with an acknowledged write. `history` is in order of completion. */
export function findLongestPauseMs(history: readonly Operation[], since: number): number {
  let [last, longestMs] = [since, 0];
  for (const { endedAt } of history.filter(isAcknowledgedWrite)) {
    longestMs = Math.max(longestMs, endedAt - last);
    last = Math.max(last, endedAt);
  }
  return longestMs;
}

/** Checks whether an operation was redirected, and therefore not executed. */
export function isRedirected({ error }: Operation): boolean {
  return error?.startsWith('MOVED ') === true;
}

/**
 * Every master after a surviving write has that write, even with asynchronous replication. So a later reply that
 * lacks it came from a server that was not the master.
 */
function findOutdatedReplies(
  operations: readonly Operation[],
  kept: readonly Success[],
): Violation[] {
  const violations: Violation[] = [];
  const pending = kept.toSorted((a, b) => b.endedAt - a.endedAt);
  let latest: Success | undefined;
  for (const operation of operations) {
    const { node, value, length, startedAt } = operation;
    while ((pending.at(-1)?.endedAt ?? Infinity) < startedAt) {
      const write = pending.pop();
      if ((write?.length ?? 0) > (latest?.length ?? 0)) latest = write;
    }
    if (latest === undefined || length === null) continue;
    const after = `after ${latest.node} had acknowledged position ${latest.length}`;
    const evidence = [latest, operation];
    if (value === null && length < latest.length) {
      violations.push({
        kind: 'stale-read',
        message: `${node} returned length ${length} ${after}`,
        evidence,
      });
    } else if (value !== null && length <= latest.length) {
      violations.push({
        kind: 'split-brain',
        message: `${node} acknowledged position ${length} ${after}`,
        evidence,
      });
    }
  }
  return violations;
}

/**
 * Finds reads that counted a write which a failover then took back: a later read returns less, or the last position
 * that the read counted is empty in the end, or was filled by a write that started after the read.
 */
function findDirtyReads(
  operations: readonly Operation[],
  finalList: readonly string[],
): Violation[] {
  const writes = new Map(operations.map((operation) => [operation.value, operation]));
  const reads = operations.filter(
    (operation): operation is Success => operation.value === null && operation.length !== null,
  );
  const pending = [...reads];
  let shortest: Success | undefined;
  return reads
    .toSorted((a, b) => b.endedAt - a.endedAt)
    .flatMap((read): Violation[] => {
      while ((pending.at(-1)?.startedAt ?? -Infinity) > read.endedAt) {
        const later = pending.pop();
        if ((later?.length ?? Infinity) < (shortest?.length ?? Infinity)) shortest = later;
      }
      const report = (problem: string, ...others: Operation[]): Violation[] => {
        const message = `${read.node} returned length ${read.length}, but ${problem}`;
        return [{ kind: 'dirty-read', message, evidence: [read, ...others] }];
      };
      if (read.length > finalList.length) return report(`the final length is ${finalList.length}`);
      if (shortest !== undefined && shortest.length < read.length)
        return report(`${shortest.node} returned ${shortest.length} later`, shortest);
      const write = writes.get(finalList[read.length - 1] ?? '');
      return write !== undefined && write.startedAt > read.endedAt
        ? report('that position was written later', write)
        : [];
    });
}

/**
 * Finds a node that acknowledged adjacent positions although another node acknowledged a write in between, where only
 * one side survived. This catches a deposed master whose list is longer than that of its successor. The only
 * other explanation is two failovers in a row that leave the list at exactly the same length.
 */
function findForks(writes: readonly Success[], isKept: IsKept): Violation[] {
  const violations: Violation[] = [];
  const lastIndexes = new Map<string, number>();
  for (const [index, write] of writes.entries()) {
    const lastIndex = lastIndexes.get(write.node) ?? index;
    lastIndexes.set(write.node, index);
    const last = writes[lastIndex];
    if (last?.length !== write.length - 1 || isKept(last) !== isKept(write)) continue;
    // A new master holds its first write until it is promoted, so only the reply shows that it was serving.
    const rival = writes
      .slice(lastIndex + 1, index)
      .filter((other) => other.startedAt > last.endedAt && other.endedAt < write.startedAt)
      .find((other) => isKept(other) !== isKept(write));
    if (rival === undefined) continue;
    const message = `${write.node} acknowledged positions ${last.length} and ${write.length}, and ${rival.node} acknowledged position ${rival.length} in between`;
    violations.push({ kind: 'split-brain', message, evidence: [last, rival, write] });
  }
  return violations;
}

/** Groups the lost writes into runs that one master accepted without interruption. */
function groupLosses(operations: readonly Operation[], isKept: IsKept): Success[][] {
  const losses: Success[][] = [];
  for (const [, own] of groupByNode(operations.filter(({ value }) => value !== null))) {
    let run: Success[] = [];
    // Writes with an unknown outcome may have taken positions too.
    let unknown = 0;
    for (const write of own) {
      if (!isAcknowledgedWrite(write)) {
        if (!isRedirected(write)) unknown += 1;
        continue;
      }
      const step = write.length - (run.at(-1)?.length ?? Infinity);
      if (isKept(write) || step < 1 || step > unknown + 1) run = [];
      if (!isKept(write) && run.push(write) === 1) losses.push(run);
      unknown = 0;
    }
  }
  return losses;
}

function groupByNode(operations: readonly Operation[]): Map<string, Operation[]> {
  const groups = new Map<string, Operation[]>(operations.map(({ node }) => [node, []]));
  for (const operation of operations) groups.get(operation.node)?.push(operation);
  return groups;
}

/** Measures from the first reply to the last request, so that slow replies do not count. */
function measureSpanMs(run: readonly Operation[]): number {
  return Math.max(0, Math.round((run.at(-1)?.startedAt ?? 0) - (run[0]?.endedAt ?? 0)));
}

function findCorruption(
  operations: readonly Operation[],
  finalList: readonly string[],
): Violation[] {
  const writes = new Map(operations.map((operation) => [operation.value, operation]));
  const seen = new Set<string>();
  return finalList.flatMap((value, index): Violation[] => {
    const write = writes.get(value);
    let problem: string | null = null;
    if (write === undefined) problem = 'was never written';
    else if (seen.has(value)) problem = 'is a duplicate';
    else if (isRedirected(write)) problem = 'was redirected';
    else if (write.length !== null && write.length !== index + 1) {
      problem = `was acknowledged at position ${write.length}`;
    }
    seen.add(value);
    if (problem === null) return [];
    const message = `value ${value} at position ${index + 1} ${problem}`;
    return [{ kind: 'corrupt-list', message, evidence: write === undefined ? [] : [write] }];
  });
}
