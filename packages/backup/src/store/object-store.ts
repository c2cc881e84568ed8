import type { Buffer } from 'node:buffer';

/**
 * Where an archive's objects are kept. Names are relative paths such as `index/123`. Every method rejects if the store
 * fails or the signal aborts; a failure is never reported as a missing object or an empty list.
 */
export interface ObjectStore {
  /** The path or URL, for messages. It contains no credentials. */
  readonly location: string;
  /** Stores an object atomically, and resolves once it is durable. A retry replaces the object. */
  put(name: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void>;
  /** Returns an object, or `null` if it does not exist. */
  get(name: string, signal?: AbortSignal): Promise<Buffer | null>;
  /**
   * Returns the full names of all objects below a folder, sorted. `folder` is empty or ends with a slash.
   * @param after The store may leave out the names up to this one. A standby polls with it.
   * @param limit The store may stop once it has this many names after that one.
   */
  list(folder: string, signal?: AbortSignal, after?: string, limit?: number): Promise<string[]>;
  /** Deletes an object if it exists. */
  delete(name: string, signal?: AbortSignal): Promise<void>;
  /** Deletes up to 1,000 objects in one request. Resolves with false if the store cannot, and `delete` is used instead. */
  deleteMany?(names: readonly string[], signal?: AbortSignal): Promise<boolean>;
  /**
   * Like `put`, but atomically keeps an object that exists. Resolves with false if the store cannot, in which case it
   * may have written the object anyway. Without it, two standbys that are promoted at the same moment can both succeed.
   */
  putIfAbsent?(name: string, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean>;
}
