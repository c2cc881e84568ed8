import type { Outcome } from '@undermoon/runtime';
import { z } from 'zod';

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
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return { ok: false, code: 'INVALID_BODY', message: 'body: not JSON', field: '' };
  }
  return parsePayload(schema, value);
}

/** A JSON Schema object. */
export type JsonShape = Readonly<Record<string, unknown>>;

/** Converts a schema's input type to JSON Schema. Subschemas with an `id` are placed under `$defs`. */
export function toJsonSchema(schema: z.ZodType): JsonShape {
  // Wrap the schema in an object, because the `id` of a root schema would be lost.
  const { properties, $defs } = z.toJSONSchema(z.object({ it: schema }), { io: 'input' });
  const { it } = { ...properties };
  const shape = typeof it === 'object' ? it : {};
  return $defs === undefined ? shape : { ...shape, $defs };
}

/** Creates a schema from a parser that returns `null` for invalid input. `shape` is its JSON Schema. */
export function fromValueParser<T>(
  parse: (value: unknown) => T | null,
  expected: string,
  shape: JsonShape,
): z.ZodType<T> {
  return z
    .unknown()
    .meta(shape)
    .transform((value, context): T => {
      const parsed = parse(value);
      if (parsed !== null) return parsed;
      context.addIssue({ code: 'custom', message: `expected ${expected}` });
      return z.NEVER;
    });
}

// Splits a metadata parser's message into field path and reason, as in `nodes[2].repl.role: not …`.
const FIELD_ERROR_PATTERN = /^([A-Za-z_][\w.[\]]*): (.+)$/s;

/** Creates a schema from a `@undermoon/cluster-meta` parser. `shape` describes its input for OpenAPI. */
export function fromDocumentParser<T>(
  parse: (value: unknown) => Outcome<T, 'INVALID_JSON_FIELD'>,
  shape: z.ZodType,
): z.ZodType<T> {
  return z
    .unknown()
    .meta(lazyShape(() => toJsonSchema(shape)))
    .transform((value, context): T => {
      const parsed = parse(value);
      if (parsed.ok) return parsed.value;
      const [, member, reason] = FIELD_ERROR_PATTERN.exec(parsed.message) ?? [];
      context.addIssue({
        code: 'custom',
        message: reason ?? parsed.message,
        path: member === undefined ? [] : [member],
      });
      return z.NEVER;
    });
}

/** Parses a JSON object into a `Map`. Reads own properties only, so `__proto__` is an ordinary key. */
export function createMapSchema<K extends string, V>(
  parseKey: (key: string) => K | null,
  expectedKey: string,
  valueSchema: z.ZodType<V>,
): z.ZodType<ReadonlyMap<K, V>> {
  const shape = lazyShape(() => ({
    type: 'object',
    additionalProperties: toJsonSchema(valueSchema),
  }));
  return z
    .unknown()
    .meta(shape)
    .transform((value, context): ReadonlyMap<K, V> => {
      const map = new Map<K, V>();
      if (typeof value !== 'object' || value === null || Array.isArray(value)) {
        context.addIssue({ code: 'custom', message: 'expected an object' });
        return z.NEVER;
      }
      for (const [name, member] of Object.entries(value)) {
        const key = parseKey(name);
        if (key === null) {
          context.addIssue({
            code: 'custom',
            path: [name],
            message: `expected ${expectedKey} as key`,
          });
          return z.NEVER;
        }
        const parsed = valueSchema.safeParse(member);
        if (!parsed.success) {
          for (const issue of parsed.error.issues) {
            context.addIssue({
              code: 'custom',
              path: [name, ...issue.path],
              message: issue.message,
            });
          }
          return z.NEVER;
        }
        map.set(key, parsed.data);
      }
      return map;
    });
}

// Built lazily, because most programs never need the JSON Schema.
function lazyShape(shape: () => JsonShape): JsonShape {
  return {
    get allOf(): readonly JsonShape[] {
      return [shape()];
    },
  };
}

function fieldPath(path: readonly PropertyKey[]): string {
  let text = '';
  for (const part of path) {
    if (typeof part === 'number') text += `[${part}]`;
    else text += text === '' ? String(part) : `.${String(part)}`;
  }
  return text;
}
