/** An invariant that the simulation checks. Rules are selected by name. */
export type Rule =
  /** Only one server accepts writes for a key, apart from an overlap of at most one lease. */
  | 'one-owner'
  /**
   * A failover loses no more acknowledged writes than the configured replication lag allows, if another server has
   * them.
   */
  | 'fuller-copy'
  /** Broker epochs only increase, and increase whenever a document changes. */
  | 'epochs'
  /** Once faults stop, the cluster becomes healthy, with operator action if necessary. */
  | 'convergence'
  /** Once faults stop, the cluster becomes healthy without operator action. */
  | 'self-healing';

export const ALL_RULES: readonly Rule[] = [
  'one-owner',
  'fuller-copy',
  'epochs',
  'convergence',
  'self-healing',
];

/** A violated rule. */
export interface Violation {
  readonly rule: Rule;
  readonly message: string;
  readonly at: number;
}

/** The rules that undermoon guarantees, which are checked by default. */
export const DEFAULT_RULES: readonly Rule[] = ['one-owner', 'epochs', 'convergence'];
