import { findLoggerError } from './logger.ts';
import { findUnknownOption } from './nearest.ts';

/**
 * One entry of an option table. Its type, validation, editor tooltip and setting are derived from it. An option that is
 * also a setting has the further fields of a `SettingDefinition` of `@undermoon/settings`, such as `group`.
 */
export interface OptionDefinition {
  /** A `secret` is a non-empty string or `{ file }`. It has two settings, of which the second ends in `_file`. */
  readonly type: 'int' | 'bool' | 'string' | 'enum' | 'address' | 'list' | 'secret';
  /** The name of the setting, or `false` if there is none. Default: the name of the option in snake case. */
  readonly setting?: string | false;
  readonly default: number | boolean | string | readonly string[] | null;
  readonly doc: string;
  /** What the tooltip adds to `doc`, because it does not apply to the setting. */
  readonly libraryDoc?: string;
  /** Accepts `null` although the default is a value. The caller must tell the two apart. */
  readonly isNullable?: boolean;
  readonly min?: number;
  readonly max?: number;
  readonly values?: readonly string[];
  /** Returns the normal form of an entry of a `list` of URLs, or `null` if it is malformed. */
  readonly parseUrl?: (text: string) => string | null;
}

/** Options by name. Declare it `as const`, so that the types can be derived. */
export type OptionTable = Readonly<Record<string, OptionDefinition>>;

/** The value of one option. An optional address that is empty counts as `null`. */
export type OptionValue<D extends OptionDefinition, Address = string> =
  | {
      int: number;
      bool: boolean;
      string: string;
      enum: NonNullable<D['values']>[number];
      address: Address | (D['default'] extends '' ? null : never);
      list: readonly string[];
      secret: string | { readonly file: string };
    }[D['type']]
  | (D['default'] extends null ? null : never);

/** The options of a table as a caller passes them. `undefined` means "not set". */
export type OptionInput<T extends OptionTable> = {
  // Renaming the keys with `as` would cut the link to the table, and editors would show no tooltips.
  -readonly [K in keyof T]?:
    | OptionValue<T[K]>
    | (T[K] extends { readonly isNullable: true } ? null : never)
    | undefined;
};

/** The options of a table, validated and with defaults applied. */
export type OptionValues<T extends OptionTable, Address = string> = {
  readonly [K in keyof T]: OptionValue<T[K], Address>;
};

/** Lists the entries of a table that are also settings. */
export function listSettings<T extends OptionTable>(
  table: T,
): { setting: string; option: keyof T & string; entry: OptionDefinition }[] {
  return Object.entries(table).flatMap(([option, entry]) => {
    const setting = entry.setting ?? option.replaceAll(/[A-Z]/g, '_$&').toLowerCase();
    return setting === false ? [] : [{ setting, option, entry }];
  });
}

/** What an option outside a table must be: a type, an object with these methods, or 0 if the caller checks it. */
export type OptionCheck = 0 | 'function' | 'boolean' | 'array' | readonly string[];

/** Validates the options of a library. Every method throws the library's own error, which names the option. */
export class OptionValidator<Address> {
  readonly #createError: (message: string) => Error;
  readonly #parseAddress: (value: unknown) => Address | null;

  constructor(
    createError: (message: string) => Error,
    parseAddress: (value: unknown) => Address | null,
  ) {
    this.#createError = createError;
    this.#parseAddress = parseAddress;
  }

  /**
   * Validates the options of a table and applies their defaults. Also checks `logger`, and rejects unknown names.
   * @param others The options that are not in the table. The call does not compile if one is missing.
   * @param path The name of the enclosing option, if `input` is nested.
   */
  resolve<T extends OptionTable, Input extends object>(
    table: T,
    input: Input,
    others: Record<Exclude<keyof Input, keyof T>, OptionCheck>,
    path?: string,
  ): OptionValues<T, Address> {
    const error =
      findUnknownOption(input, Object.keys({ ...table, ...others }), path) ??
      findLoggerError(Reflect.get(input, 'logger'));
    if (error !== null) throw this.#createError(error);
    for (const [name, check] of Object.entries<OptionCheck>(others))
      this.#checkOther(name, check, Reflect.get(input, name));
    const values = Object.entries(table).map(([key, entry]) => {
      const value: unknown = Reflect.get(input, key) ?? entry.default;
      const name = path === undefined ? key : `${path}.${key}`;
      return [key, value === null ? null : this.#parse(name, entry, value)];
    });
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- each value was checked against its entry
    return Object.fromEntries(values) as OptionValues<T, Address>;
  }

  /** Applies the nested option `path`, whose values are integers of at least `min`, on top of its defaults. */
  resolveIntegers<T extends object>(
    path: string,
    defaults: T,
    input: Partial<T> | undefined,
    min = 0,
  ): T {
    const error = findUnknownOption(input ?? {}, Object.keys(defaults), path);
    if (error !== null) throw this.#createError(error);
    const given = Object.entries(input ?? {}).filter(([, value]) => value !== undefined);
    for (const [name, value] of given) this.checkInteger(`${path}.${name}`, value, min);
    return { ...defaults, ...Object.fromEntries(given) };
  }

  /** Throws unless `value` is an integer from `min` to `max`. */
  checkInteger(name: string, value: unknown, min = 0, max: number = Infinity): void {
    if (Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max) return;
    const range = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
    const given = typeof value === 'number' ? value : typeof value;
    this.#reject(name, `an integer ${range}, got ${given}`);
  }

  /** Validates the options of a server's `close`, and returns `drainTimeoutMs`. */
  resolveDrainTimeout(options: { readonly drainTimeoutMs?: number }, defaultMs: number): number {
    const table = { drainTimeoutMs: { type: 'int', default: defaultMs, doc: '' } } as const;
    return this.resolve(table, options, {}).drainTimeoutMs;
  }

  #checkOther(name: string, check: OptionCheck, value: unknown): void {
    if (check === 0 || value === undefined || value === null) return;
    if (typeof check === 'string') {
      const type = Array.isArray(value) ? 'array' : typeof value;
      if (type !== check) this.#reject(name, check === 'array' ? 'an array' : `a ${check}`);
      return;
    }
    const missing = check.find((key) => typeof Reflect.get(new Object(value), key) !== 'function');
    if (missing !== undefined) this.#reject(name, `an object with the method ${missing}()`);
  }

  // Strings are not echoed, because they may contain credentials.
  #parse(name: string, entry: OptionDefinition, value: unknown): unknown {
    const { values = [], parseUrl = String } = entry;
    switch (entry.type) {
      case 'int':
        this.checkInteger(name, value, entry.min, entry.max);
        return value;
      case 'bool':
        return typeof value === 'boolean' ? value : this.#reject(name, 'a boolean');
      case 'string':
        return typeof value === 'string' ? value : this.#reject(name, 'a string');
      case 'enum':
        return (
          values.find((each) => each === value) ?? this.#reject(name, `'${values.join("' or '")}'`)
        );
      case 'address':
        if (value === '' && (entry.default ?? '') === '') return null;
        return (
          this.#parseAddress(value) ?? this.#reject(name, `host:port, got ${JSON.stringify(value)}`)
        );
      case 'list':
        if (!Array.isArray(value)) this.#reject(name, 'an array');
        return value.map(
          (item, i) => parseUrl(String(item)) ?? this.#reject(`${name}[${i}]`, URL_FORMS),
        );
      case 'secret':
        if (typeof value === 'object' || (typeof value === 'string' && value !== '')) return value;
        return this.#reject(name, 'a non-empty string or { file }');
    }
  }

  #reject(name: string, expected: string): never {
    throw this.#createError(`${name}: expected ${expected}`);
  }
}

const URL_FORMS = 'host:port or http[s]://host[:port][/path]';
