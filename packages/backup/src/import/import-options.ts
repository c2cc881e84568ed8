import type { ClusterOptions } from '@undermoon/admin';
import { invalidArgument } from '@undermoon/admin/internal';

/** What an import does with a key that the cluster already has. With `fail`, the cluster must be empty. */
export type ConflictPolicy = 'fail' | 'skip' | 'replace';

/** What an import does with a key that several of its sources have. */
export type DuplicatePolicy = 'fail' | 'first';

/** What an import does with a key that an earlier one may have copied, and that the source no longer has. */
export type ExtraPolicy = 'delete' | 'keep';

/** The options of every kind of import. */
export interface CommonImportOptions extends ClusterOptions {
  /**
   * Selects the source databases, and maps each to a database of the cluster, as in `{ 0: 0, 3: 1 }`. Default: every
   * database that has keys, into the database with the same number.
   */
  readonly databases?: DatabaseMap | undefined;
  /** `skip` keeps the cluster's value and `replace` overwrites it. Neither touches the cluster's own other keys. Default: `fail`. */
  readonly onConflict?: ConflictPolicy | undefined;
  /**
   * For keys that several sources have. `fail` names them before anything is written. `first` names them in a warning,
   * and imports the value of the first source in the list that has the key; within a source, that of the lowest
   * database. Default: `fail`.
   */
  readonly onDuplicate?: DuplicatePolicy | undefined;
  /** Imports even if the keys may not fit into the masters' memory, which can evict other keys. Default: false. */
  readonly force?: boolean | undefined;
}

/** The database of the cluster for each database of the source. */
export type DatabaseMap = Readonly<Record<number, number>>;

export const COMMON_IMPORT_OPTIONS = [
  'cluster',
  'databases',
  'onConflict',
  'onDuplicate',
  'force',
] as const;
const POLICIES: readonly string[] = ['fail', 'skip', 'replace'];

/**
 * Validates the common options, and returns the sources of the option `name` as a list.
 * @throws AdminError INVALID_ARGUMENT
 */
export function checkImportOptions(
  { databases = { 0: 0 }, onConflict = 'fail', onDuplicate = 'fail' }: Partial<CommonImportOptions>,
  name: string,
  sources: string | readonly string[],
): readonly string[] {
  const list = [sources].flat();
  const numbers = Object.entries(databases).flat();
  if (list.length === 0) throw invalidArgument(name, 'at least one', sources);
  if (numbers.length === 0 || !numbers.every((number) => /^\d{1,9}$/.test(`${number}`)))
    throw invalidArgument('databases', 'database numbers such as { 0: 0, 3: 1 }', databases);
  if (!POLICIES.includes(onConflict))
    throw invalidArgument('onConflict', 'fail, skip or replace', onConflict);
  if (!['fail', 'first'].includes(onDuplicate))
    throw invalidArgument('onDuplicate', 'fail or first', onDuplicate);
  return list;
}
