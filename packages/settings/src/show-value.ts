import { isInstance } from '@undermoon/runtime';
import type { SettingDefinition } from './definition.ts';

/** The placeholder that replaces secrets in output. */
export const MASK = '********';

const SHOWN_LENGTH_MAX = 60;

/** Formats an invalid raw value for an error message: truncated, on one line, and hidden if it is a secret. */
export function formatRawValue(definition: SettingDefinition, raw: unknown): string {
  if (definition.secret === true) return 'a value that is not shown';
  if (typeof raw === 'string') return shorten(JSON.stringify(raw));
  if (isInstance(raw, Date)) return 'a date';
  if (Array.isArray(raw)) return shorten(`the array ${JSON.stringify(raw)}`);
  const isScalar = typeof raw === 'number' || typeof raw === 'boolean' || typeof raw === 'bigint';
  return isScalar ? String(raw) : 'a table';
}

function shorten(text: string): string {
  return text.length <= SHOWN_LENGTH_MAX ? text : `${text.slice(0, SHOWN_LENGTH_MAX)}…`;
}
