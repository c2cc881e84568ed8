// Validates the options of the policy plugins in this folder, which may be called from untyped JavaScript.
import { findUnknownOption } from '@undermoon/runtime';
import { ProxyError } from '../../errors.ts';

/** @throws ProxyError INVALID_OPTION with `message`, unless `isValid`. */
export function check(plugin: string, isValid: boolean, message: string): void {
  if (!isValid) throw new ProxyError('INVALID_OPTION', `${plugin}: ${message}`);
}

/** @throws ProxyError INVALID_OPTION if `options` is not an object or has a property that `known` lacks. */
export function checkOptionNames<Options extends object>(
  plugin: string,
  options: Options,
  known: Record<keyof Options, 0>,
): void {
  check(plugin, typeof options === 'object' && options !== null, 'expected an options object');
  const message = findUnknownOption(options, Object.keys(known));
  check(plugin, message === null, message ?? '');
}

export function isStringArray(value: unknown): boolean {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}
