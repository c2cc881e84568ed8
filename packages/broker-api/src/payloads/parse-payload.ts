import type { z } from 'zod';
import { tryParseJson } from '@undermoon/runtime';

/** A validation error. `field` is the path of the first invalid field (`nodes[1]`), or empty for the body itself. */
export interface PayloadError {
  readonly ok: false;
  readonly code: 'INVALID_BODY';
  readonly message: string;
  readonly field: string;
}

/** A parsed body or a validation error. */
export type PayloadOutcome<T> = { readonly ok: true; readonly value: T } | PayloadError;

/** Validates a decoded JSON value against a schema. Never throws, and ignores unknown fields. */
export function parsePayload<T>(schema: z.ZodType<T>, value: unknown): PayloadOutcome<T> {
  const result = schema.safeParse(value);
  if (result.success) return { ok: true, value: result.data };
  const issue = result.error.issues[0];
  const field = fieldPath(issue?.path ?? []);
  const reason = issue?.message ?? 'not valid';
  return { ok: false, code: 'INVALID_BODY', message: `${field || 'body'}: ${reason}`, field };
}

/** Like `parsePayload`, but parses the JSON text first. */
export function parsePayloadText<T>(schema: z.ZodType<T>, text: string): PayloadOutcome<T> {
  const value = tryParseJson(text);
  if (value !== undefined) return parsePayload(schema, value);
  return { ok: false, code: 'INVALID_BODY', message: 'body: not JSON', field: '' };
}

function fieldPath(path: readonly PropertyKey[]): string {
  let text = '';
  for (const part of path) {
    if (typeof part === 'number') text += `[${part}]`;
    else text += text === '' ? String(part) : `.${String(part)}`;
  }
  return text;
}
