// Rejects misspelled options. Names are written as object keys, so that the compiler checks that none is missing.
import { findUnknownOption, TLS_OPTION_NAMES } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import type { SlowLogSettings } from '../stats/slow-log.ts';

const NESTED_NAMES = {
  tls: Object.keys(TLS_OPTION_NAMES),
  slowLog: Object.keys({
    slowerThanUs: 0,
    entriesMax: 0,
    sampleRate: 0,
  } satisfies Record<keyof SlowLogSettings, 0>),
};

/**
 * @param path The name of a nested option object.
 * @throws ProxyError INVALID_OPTION if `options` is not an object or has a property that is not in `names`.
 */
export function checkOptionNames(options: unknown, names: readonly string[], path?: string): void {
  const message = findUnknownOption(options, names, path);
  if (message !== null) throw new ProxyError('INVALID_OPTION', message);
}

/** @throws ProxyError INVALID_OPTION if a nested option object of the proxy has an unknown property. */
export function checkNestedOptionNames(options: object): void {
  for (const [path, names] of Object.entries(NESTED_NAMES)) {
    checkOptionNames(Reflect.get(options, path) ?? {}, names, path);
  }
}
