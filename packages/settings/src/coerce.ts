import { parseQuantity, unreachable } from '@undermoon/runtime';

import type {
  AddressSetting,
  EnumSetting,
  IntSetting,
  ListSetting,
  SettingDefinition,
  SettingValue,
  StringSetting,
} from './definition.ts';

/**
 * Converts a raw value (a string from a flag or variable, or any TOML value) to the setting's type.
 * @returns The value, or `undefined` if it is invalid. Never `null`.
 */
export function coerce(definition: SettingDefinition, raw: unknown): SettingValue | undefined {
  switch (definition.type) {
    case 'string':
      return coerceString(definition, raw);
    case 'int':
      return coerceInt(definition, raw);
    case 'bool':
      return coerceBool(raw);
    case 'address':
      return coerceAddress(definition, raw);
    case 'list':
      return coerceList(definition, raw);
    case 'enum':
      return coerceEnum(definition, raw);
    default:
      return unreachable(definition);
  }
}

/** Descriptions of a setting's type for errors, documentation and help. */
export interface TypeDescription {
  /** Used in error messages, after "expected". */
  readonly expected: string;
  /** Used in the documentation tables. */
  readonly documented: string;
  /** The value placeholder in the help text, or `null` for a boolean flag. */
  readonly value: string | null;
}

export function describeType(definition: SettingDefinition): TypeDescription {
  switch (definition.type) {
    case 'string': {
      const expected = definition.isEmptyAllowed === false ? 'a non-empty string' : 'a string';
      return { expected, documented: 'string', value: 'text' };
    }
    case 'int': {
      const range = formatRange(definition);
      return { expected: `an integer${range}`, documented: `integer${range}`, value: 'number' };
    }
    case 'bool':
      return { expected: 'true or false', documented: '`true` or `false`', value: null };
    case 'address': {
      const orEmpty = definition.isEmptyAllowed === true ? ' or an empty string' : '';
      const expected = `an address host:port${orEmpty}`;
      return { expected, documented: 'host:port', value: 'host:port' };
    }
    case 'list': {
      const { item } = definition;
      if (item !== undefined) {
        const expected = `${item} names, as an array or separated by commas`;
        return { expected, documented: `list of ${item} names`, value: item };
      }
      const entry = definition.parseUrl === undefined ? 'host:port' : 'host:port or URL';
      const expected = `addresses ${entry}, as an array or separated by commas`;
      return { expected, documented: `list of ${entry}`, value: 'host:port,…' };
    }
    case 'enum': {
      const { values } = definition;
      return {
        expected: `one of ${values.join(', ')}`,
        documented: values.map((value) => `\`${value}\``).join(', '),
        value: values.join('|'),
      };
    }
    default:
      return unreachable(definition);
  }
}

/** Formats the unit and range of an integer setting, such as ` (seconds) from 1 to 60`. */
function formatRange({ min, max, unit }: IntSetting): string {
  const unitText = unit === undefined ? '' : ` (${unit})`;
  if (min !== undefined && max !== undefined) return `${unitText} from ${min} to ${max}`;
  if (min !== undefined) return `${unitText}, at least ${min}`;
  return max === undefined ? unitText : `${unitText}, at most ${max}`;
}

const TRUE_VALUES: ReadonlySet<string> = new Set(['1', 'true', 'on', 'yes']);
const FALSE_VALUES: ReadonlySet<string> = new Set(['0', 'false', 'off', 'no']);

/** Parses a boolean such as `yes` or `off`, ignoring case. Returns `undefined` for any other text. */
export function parseBoolean(text: string): boolean | undefined {
  const word = text.trim().toLowerCase();
  if (TRUE_VALUES.has(word)) return true;
  return FALSE_VALUES.has(word) ? false : undefined;
}

function coerceString(definition: StringSetting, raw: unknown): string | undefined {
  const isScalar = typeof raw === 'number' || typeof raw === 'boolean';
  const text = isScalar ? String(raw) : raw;
  if (typeof text !== 'string') return undefined;
  return text === '' && definition.isEmptyAllowed === false ? undefined : text;
}

function coerceInt({ min, max, unit = '' }: IntSetting, raw: unknown): number | undefined {
  const value = parseInteger(raw, unit);
  if (value === undefined || !Number.isSafeInteger(value)) return undefined;
  if (min !== undefined && value < min) return undefined;
  return max !== undefined && value > max ? undefined : value;
}

function parseInteger(raw: unknown, unit: string): number | undefined {
  if (typeof raw === 'number') return Math.round(raw);
  if (typeof raw === 'boolean') return raw ? 1 : 0;
  if (typeof raw !== 'string') return undefined;
  if (/^\s*[+-]?\d{1,16}\s*$/.test(raw)) return Number(raw);
  const word = parseBoolean(raw);
  return word === undefined ? (parseQuantity(raw, unit) ?? undefined) : Number(word);
}

function coerceBool(raw: unknown): boolean | undefined {
  if (typeof raw === 'boolean') return raw;
  if (typeof raw === 'number') return parseBoolean(String(raw));
  return typeof raw === 'string' ? parseBoolean(raw) : undefined;
}

const ADDRESS = /^(\[[0-9A-Fa-f:.%]+\]|[^\s:[\],]+):(\d{1,5})$/;

function coerceAddress(definition: AddressSetting, raw: unknown): string | undefined {
  if (typeof raw !== 'string') return undefined;
  const text = raw.trim();
  if (text === '') return definition.isEmptyAllowed === true ? '' : undefined;
  return isAddress(text, definition.isListener === true ? 0 : 1) ? text : undefined;
}

function isAddress(text: string, portMin: number): boolean {
  const port = Number(ADDRESS.exec(text)?.[2] ?? -1);
  return text.length <= 300 && port >= portMin && port <= 65_535;
}

function coerceList({ parseUrl, item }: ListSetting, raw: unknown): readonly string[] | undefined {
  const parts: unknown = typeof raw === 'string' ? splitCommas(raw) : raw;
  if (!Array.isArray(parts)) return undefined;
  const addresses: string[] = [];
  for (const part of parts as readonly unknown[]) {
    if (typeof part !== 'string') return undefined;
    const text = part.trim();
    const isValid = item === undefined ? isAddress(text, 1) : text !== '';
    const address = parseUrl?.(text) ?? (isValid ? text : null);
    if (address === null) return undefined;
    addresses.push(address);
  }
  return addresses;
}

// Allow a trailing comma, which existing deployments pass.
function splitCommas(text: string): readonly string[] {
  const parts = text.split(',');
  return parts.at(-1)?.trim() === '' ? parts.slice(0, -1) : parts;
}

function coerceEnum({ values }: EnumSetting, raw: unknown): string | undefined {
  if (typeof raw !== 'string') return undefined;
  const word = raw.trim().toLowerCase();
  return values.find((value) => value.toLowerCase() === word);
}
