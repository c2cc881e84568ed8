/* oxlint-disable typescript/no-unsafe-type-assertion -- the compiler cannot follow keys that are computed */
import { listSettings, type OptionInput, type OptionTable } from '@undermoon/runtime';
import { SettingsError } from './errors.ts';

/** Converts a name such as `clientsMax` to `clients_max`. */
export type SnakeCase<Name> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${SnakeCase<Rest>}`
  : '';

/** The settings that `toSettings` derives from an option table. */
export type SettingsOf<T extends OptionTable> = {
  readonly [
    K in keyof T as `${T[K] extends { readonly setting: infer Name } ? Name & string : SnakeCase<K>}${T[K]['type'] extends 'secret' ? '' | '_file' : ''}`
  ]: T[K]['type'] extends 'secret' ? Omit<T[K], 'type'> & { readonly type: 'string' } : T[K];
};

/** Derives the settings of a program from the option table of its library. */
export function toSettings<T extends OptionTable>(table: T): SettingsOf<T> {
  const settings = listSettings(table).flatMap(({ setting, entry }): [string, object][] => {
    if (entry.type !== 'secret') return [[setting, entry]];
    const text = { ...entry, type: 'string', isEmptyAllowed: false };
    const doc = `Path of a file that contains \`${setting}\`, reloaded when it changes. For rotation it can have several lines: the first is sent, and all are accepted.`;
    return [
      [setting, { ...text, secret: true }],
      [`${setting}_file`, { ...text, unset: 'none', hasFlag: true, doc }],
    ];
  });
  return Object.fromEntries(settings) as SettingsOf<T>;
}

/**
 * Converts the values of the settings from `toSettings` to the library's options. Unset ones become `undefined`.
 * @throws SettingsError if a secret is set both directly and as a file
 */
export function toOptions<T extends OptionTable>(
  table: T,
  values: Readonly<Record<string, unknown>>,
): OptionInput<T> {
  const options = listSettings(table).map(({ setting, option, entry }) => {
    const file = entry.type === 'secret' ? values[`${setting}_file`] : null;
    if (file === null) return [option, values[setting] ?? undefined];
    if (values[setting] === null) return [option, { file }];
    const text = `set either ${setting} or ${setting}_file, not both`;
    throw new SettingsError({ code: 'INVALID_VALUE', text });
  });
  return Object.fromEntries(options) as OptionInput<T>;
}
