/** What a run has observed. */
export interface Outcome {
  readonly isControl: boolean;
  readonly operations: number;
  readonly operationsMin: number;
  /** The failures of commands in a scene that has no fault. */
  readonly errors: readonly string[];
  readonly failovers: number;
  /** The number of faults that were meant to cause a failover. */
  readonly failures: number;
  /** The keys whose history is not linearizable, and those on which the checker timed out. */
  readonly illegal: readonly string[];
  readonly undecided: readonly string[];
}

/** Returns the reason why a run has failed, or `null` if it has passed. */
export function findProblem(outcome: Outcome): string | null {
  const { isControl, operations, operationsMin, errors, failovers, failures, illegal, undecided } =
    outcome;
  if (isControl) return illegal.length > 0 ? null : 'no violation was found in a negative control';
  if (illegal.length > 0) return `not linearizable: ${illegal.join(' ')}`;
  if (undecided.length > 0) return `the checker timed out on ${undecided.join(' ')}`;
  if (errors.length > 0)
    return `${errors.length} commands failed without a fault, such as ${errors[0]}`;
  if (operations < operationsMin) return 'too few operations';
  // On a busy machine, a master can lose its last replica before it fails. The shard then waits for it to return.
  return failovers < failures - 1 ? 'too few failovers' : null;
}
