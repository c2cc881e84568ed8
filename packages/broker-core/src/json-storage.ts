import { metaStoreToJson, type MetaStore } from '@undermoon/broker-api';
import { parseDump } from './core/state/restore.ts';
import { BrokerError, checkOptionNames, createTooNewError } from './errors.ts';
import type { MetaStorage } from './persistence/meta-storage.ts';

/** Functions that keep one JSON document, for example in a row of a database. Each may return a promise. */
export interface JsonStore {
  /** Returns the last saved document, or `null` if there is none. Called once, at startup. */
  readonly load: () => string | null | Promise<string | null>;
  /**
   * Replaces the document atomically. When it finishes, the document must survive a crash. If it throws, the change
   * fails with PERSISTENCE_IO_ERROR and is not applied. Calls never overlap.
   */
  readonly save: (json: string) => unknown;
  /** Called after the last save, or if the broker fails to start. */
  readonly close?: (() => unknown) | undefined;
}

/**
 * Creates a storage that saves the entire state as JSON on every change. Only one broker may use it at a time. The
 * broker fails to start with STORE_UNREADABLE if `load` throws, and with STORE_DAMAGED if the document is invalid.
 */
export function createJsonStorage(store: JsonStore): MetaStorage {
  checkOptionNames(store, { load: 0, save: 0, close: 0 });
  if (typeof store.load !== 'function' || typeof store.save !== 'function') {
    throw new BrokerError('INVALID_OPTION', 'storage: load and save must be functions');
  }
  if (typeof (store.close ?? store.load) !== 'function') {
    throw new BrokerError('INVALID_OPTION', 'storage: close must be a function');
  }
  const close = async (): Promise<void> => void (await store.close?.());
  return {
    load: async () => {
      try {
        const json = await store.load();
        // `undefined` is an error: starting empty because of a missing `return` would overwrite the stored state.
        return json === null ? null : parseState(json);
      } catch (cause) {
        await close();
        if (cause instanceof BrokerError) throw cause;
        const message = `cannot load the metadata: ${String(cause)}`;
        throw new BrokerError('STORE_UNREADABLE', message, { cause });
      }
    },
    save: async (state) => void (await store.save(JSON.stringify(metaStoreToJson(state)))),
    close,
  };
}

function parseState(json: string): MetaStore {
  if (typeof json !== 'string') throw new TypeError('load must return a string or null');
  let dump: unknown;
  try {
    dump = JSON.parse(json);
  } catch (cause) {
    throw new BrokerError('STORE_DAMAGED', 'the stored metadata is not valid JSON', { cause });
  }
  const state = parseDump(dump);
  if (state.ok) return state.value;
  if (state.code === 'INVALID_META_VERSION')
    throw createTooNewError('the stored metadata', state.message);
  throw new BrokerError('STORE_DAMAGED', `the stored metadata is invalid: ${state.message}`);
}
