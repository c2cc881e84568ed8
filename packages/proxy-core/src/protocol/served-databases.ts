/** The number of databases that Redis has by default. */
export const DEFAULT_DATABASES = 16;

export interface ServedDatabases {
  /** One more than the highest database that clients can select. */
  readonly databases: number;
  readonly upstream: { readonly database: number } | null;
}

/**
 * Returns the lowest database that clients can select. It is 0, unless the upstream URL limits the proxy to another.
 */
export function getFirstDatabase({ upstream }: Partial<Pick<ServedDatabases, 'upstream'>>): number {
  return upstream?.database ?? 0;
}

/** Checks whether clients can select a database. */
export function isServedDatabase(options: ServedDatabases, database: number): boolean {
  return database >= getFirstDatabase(options) && database < options.databases;
}
