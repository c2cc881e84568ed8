import type { z } from 'zod';
import { tryParseJson } from '@undermoon/runtime';

/** A validation error. `field` is the path of the first invalid field (`nodes[1]`), or empty for the body itself. */
export interface PayloadError {
  readonly ok: false;
  readonly code: 'INVALID_BODY';
  readonly message: string;
  readonly field: string;
  /** Present if the value is not among those that this release knows, so that a newer one may have written it. */
  readonly isUnknownValue?: true;
}

/** A parsed body or a validation error. */
export type PayloadOutcome<T> = { readonly ok: true; readonly value: T } | PayloadError;

/** Validates a decoded JSON value against a schema. Never throws, and ignores unknown fields. */
export function parsePayload<T>(schema: z.ZodType<T>, value: unknown): PayloadOutcome<T> {
  return toOutcome(schema.safeParse(value, { reportInput: true }));
}

/** Like `parsePayload`, but stops at the first invalid value, because each costs a kilobyte to describe. */
export function parseRequestBody<T>(schema: z.ZodType<T>, value: unknown): PayloadOutcome<T> {
  const context = { reportInput: true, abortEarly: true };
  return toOutcome(schema.safeParse(value, context));
}

function toOutcome<T>(result: z.ZodSafeParseResult<T>): PayloadOutcome<T> {
  if (result.success) return { ok: true, value: result.data };
  // Newer data can be invalid in other ways too, which this one explains.
  const unknown = result.error.issues.find(isUnknownValue);
  const issue = unknown ?? result.error.issues[0];
  const field = fieldPath(issue?.path ?? []);
  const reason = issue?.message ?? 'not valid';
  const message = `${field || 'body'}: ${reason}`;
  return {
    ok: false,
    code: 'INVALID_BODY',
    message,
    field,
    ...(unknown && { isUnknownValue: true }),
  };
}

/** Checks whether an enumeration has an unknown value. The issue must come from a parse with `reportInput`. */
export function isUnknownValue(issue: z.core.$ZodIssue): boolean {
  if (issue.code === 'custom') return issue.params?.['isUnknown'] === true;
  return issue.code === 'invalid_value' && typeof issue.input === typeof issue.values[0];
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
