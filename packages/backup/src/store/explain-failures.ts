import { getErrorMessage } from '@undermoon/runtime';
import { BackupError } from '../errors.ts';
import type { ObjectStore } from './object-store.ts';

/** Wraps a store, so that every failure is a `BackupError` that names the location, the object, the cause and a fix. */
export function explainFailures(
  store: Required<ObjectStore>,
  suggestFix: (error: unknown) => string,
): ObjectStore {
  const { location } = store;
  async function run<T>(
    action: string,
    signal: AbortSignal | undefined,
    call: () => Promise<T>,
  ): Promise<T> {
    try {
      signal?.throwIfAborted();
      return await call();
    } catch (cause) {
      const failure = `Cannot ${action} in ${location}`;
      if (signal?.aborted) throw new BackupError('INTERRUPTED', `${failure}: interrupted.`);
      const reason = getErrorMessage(cause).replace(/\.$/, '');
      throw new BackupError('STORE', `${failure}: ${reason}. ${suggestFix(cause)}`, { cause });
    }
  }
  return {
    location,
    put: (name, bytes, signal) =>
      run(`write ${name}`, signal, () => store.put(name, bytes, signal)),
    get: (name, signal) => run(`read ${name}`, signal, () => store.get(name, signal)),
    list: (folder, signal, after, limit) =>
      run(`list ${folder || 'objects'}`, signal, () => store.list(folder, signal, after, limit)),
    delete: (name, signal) => run(`delete ${name}`, signal, () => store.delete(name, signal)),
    deleteMany: (names, signal) =>
      run(`delete ${names[0]} and others`, signal, () => store.deleteMany(names, signal)),
    putIfAbsent: (name, bytes, signal) =>
      run(`write ${name}`, signal, () => store.putIfAbsent(name, bytes, signal)),
  };
}
