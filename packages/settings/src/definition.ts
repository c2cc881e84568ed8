import type { Requirement } from './cli/requirements.ts';

interface SettingCommon {
  /** The heading under which the setting appears in `--help-all` and the documentation. */
  readonly group: string;
  /** A short description. Omit the default and the range, which are appended automatically. */
  readonly doc: string;
  /** Masks the value in all output, including error messages. */
  readonly secret?: boolean;
  /** `false` rejects the flag, because other users of a machine can read command lines. Default: `true`. */
  readonly hasFlag?: boolean;
  /** The setting is accepted for compatibility but ignored. A non-default value causes a warning. */
  readonly withoutEffect?: boolean;
  /** Describes the behavior when no value is set. Only for settings whose default is `null`. */
  readonly unset?: string;
}

/** A string setting. Whitespace is not trimmed. */
export interface StringSetting extends SettingCommon {
  readonly type: 'string';
  readonly default: string | null;
  readonly isEmptyAllowed?: boolean;
}

/** An integer setting with an optional range. */
export interface IntSetting extends SettingCommon {
  readonly type: 'int';
  readonly default: number | null;
  readonly min?: number;
  readonly max?: number;
  /** With `bytes` or a unit of time such as `seconds`, values such as `64 MiB` or `1h30m` are accepted too. */
  readonly unit?: string;
}

/** A boolean setting. */
export interface BoolSetting extends SettingCommon {
  readonly type: 'bool';
  readonly default: boolean;
}

/** A `host:port` setting. IPv6 hosts go in brackets. If allowed, an empty string means no address. */
export interface AddressSetting extends SettingCommon {
  readonly type: 'address';
  readonly default: string | null;
  readonly isEmptyAllowed?: boolean;
  /** Marks a listen address, for which port 0 selects a free port. */
  readonly isListener?: boolean;
}

/** A list of addresses, given as a TOML array or a comma-separated string. It may be empty. */
export interface ListSetting extends SettingCommon {
  readonly type: 'list';
  readonly default: readonly string[];
  /** Also allows URLs. Returns the normal form of an entry, or `null` if it is malformed. */
  readonly parseUrl?: (text: string) => string | null;
  /** Makes it a list of any non-empty strings, which help and errors call by this word. Its flag can be repeated. */
  readonly item?: string;
}

/** A setting with a fixed set of values, matched case-insensitively. */
export interface EnumSetting extends SettingCommon {
  readonly type: 'enum';
  readonly default: string;
  readonly values: readonly string[];
  /** A fallback environment variable, used if `UNDERMOON_<KEY>` is unset. It is ignored if `parse` returns `null`. */
  readonly alias?: {
    readonly variable: string;
    /** Converts the variable's text to one of `values`. */
    readonly parse: (text: string) => string | null;
  };
}

/** One setting of a program: its type, default, limits and documentation. */
export type SettingDefinition =
  | StringSetting
  | IntSetting
  | BoolSetting
  | AddressSetting
  | ListSetting
  | EnumSetting;

/** The settings of a program by key; keys are in lower case with underscores. */
export type SettingDefinitions = Readonly<Record<string, SettingDefinition>>;

/** The definition from which a program's settings, flags, help text and documentation are derived. */
export interface Program<D extends SettingDefinitions = SettingDefinitions> {
  /** The name of the command. */
  readonly name: string;
  /** A one-sentence description of the command. */
  readonly summary: string;
  /** The conventional name of its configuration file, for use in messages. */
  readonly fileName: string;
  readonly settings: D;
  /** A setting that can also be given without its flag. Arguments that match `pattern` are its value instead of a file. */
  readonly argument?: { readonly key: string; readonly usage: string; readonly pattern: RegExp };
  /** Keys from earlier versions that are silently ignored. */
  readonly obsolete: readonly string[];
  /** Complete command lines for the help text. */
  readonly examples?: readonly string[];
  /** The settings that `--help` lists, in order, each with a one-line description. `--help-all` lists all settings. */
  readonly commonSettings?: { readonly [K in keyof D]?: string };
  /**
   * Returns instructions for a new user, given the bound address. They follow the ready line if none of `settings` is
   * set other than `address`, and `--json` is not used.
   */
  readonly describeNextStep?: (address: string) => string;
}

/** A program with the rules for combinations of its settings. */
export interface ProgramWithRules<D extends SettingDefinitions> extends Program<D> {
  /** Returns the values that follow from other settings. `isSet` checks whether any source has a key. */
  deriveValues?(values: ValuesOf<D>, isSet: (key: string) => boolean): Partial<ValuesOf<D>>;
  /** The settings that have an effect only in combination with others. */
  readonly requirements?: readonly SettingRequirement<D>[];
}

/** A value of any setting. */
export type SettingValue = string | number | boolean | readonly string[] | null;

/** Adds `null` to the values of a setting whose default is `null`. */
export type NullOf<D> = D extends { readonly default: null } ? null : never;

/** The type of the value of one setting. */
export type ValueOf<D extends SettingDefinition> = D extends { readonly type: 'int' }
  ? number | NullOf<D>
  : D extends { readonly type: 'bool' }
    ? boolean
    : D extends { readonly type: 'list' }
      ? readonly string[]
      : D extends { readonly type: 'enum'; readonly values: readonly (infer V)[] }
        ? V
        : string | NullOf<D>;

/** The values of some settings by key. */
export type ValuesOf<D extends SettingDefinitions> = { readonly [K in keyof D]: ValueOf<D[K]> };

/** A requirement whose names are checked against the settings. */
export type SettingRequirement<D extends SettingDefinitions> = Requirement<
  ValuesOf<D>,
  keyof D & string
>;

/** The origin of a value. `name` is the flag, the environment variable or the file path. */
export type SettingSource =
  | { readonly kind: 'flag' | 'environment' | 'file'; readonly name: string }
  | { readonly kind: 'default' };
