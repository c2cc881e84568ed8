// Building blocks for schemas that both parse and encode. `.transform()` works in one direction only, so
// `encodePayload` rejects it.
import { isJsonObject, readJson, type JsonCodec, type JsonSchema } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { encodePayload } from './encode-payload.ts';
import { isUnknownValue } from './parse-payload.ts';

/** Creates a schema whose value differs from its JSON form. `decode` receives what `json` has parsed. */
export function convert<S extends z.ZodType, T>(
  json: S,
  decode: (json: z.output<S>, payload: z.core.ParsePayload) => T,
  encode: (value: T) => z.output<S>,
): z.ZodCodec<S, z.ZodType<T, T>> {
  return z.codec(json, z.custom<T>(), { decode, encode });
}

/**
 * The schema of a field that may be missing in JSON, but not in the parsed value.
 * @internal
 */
export type Defaulted<T> = z.ZodCodec<z.ZodOptional<z.ZodType<T | null>>, z.ZodType<T, T>>;

/** Gives a field a default, which also replaces `null` if `schema` accepts that. The field is always written. */
export function orDefault<T>(schema: z.ZodType<T | null>, fallback: NoInfer<T>): Defaulted<T> {
  const apply = (value: T | null | undefined): T => value ?? fallback;
  return convert(schema.optional(), apply, apply);
}

/** Like `orDefault`, but the field is written only if it differs from its default. */
export function omitDefault<T>(schema: z.ZodType<T | null>, fallback: NoInfer<T>): Defaulted<T> {
  return convert(
    schema.optional(),
    (value): T => value ?? fallback,
    (value) => (value === fallback ? undefined : value),
  );
}

/** `orDefault` with `null` as the default. */
export const orNull = <T>(schema: z.ZodType<T>) => orDefault<T | null>(schema, null);

/** `omitDefault` with `null` as the default. */
export const omitNull = <T>(schema: z.ZodType<T>) => omitDefault<T | null>(schema, null);

/** Creates an array schema. Pass `T`, so that editors and the API reference show the name of the element type. */
export const listOf = <T>(element: z.ZodType<T>) => z.array(element);

/** Like `listOf`, but parsing skips invalid elements instead of failing. */
export function listOfValid<T>(element: z.ZodType<T>): z.ZodType<readonly T[]> {
  return convert(
    z.array(describedAs(() => toJsonSchema(element))),
    (items): readonly T[] => items.flatMap((item) => element.safeParse(item).data ?? []),
    (items) => items.map((item) => encodePayload(element, item)),
  );
}

/** Like `listOf`, for exactly two elements. */
export const pairOf = <T>(element: z.ZodType<T>) => z.tuple([element, element]);

/** Returns the schema under the name of its type, for the same purpose. */
export const typed = <T>(schema: z.ZodType<T>) => schema;

/** Creates a schema from a function that returns valid input unchanged, and `null` for invalid input. */
export function fromValueParser<T>(
  parse: (value: unknown) => T | null,
  expected: string,
  jsonSchema: JsonSchema,
): z.ZodType<T> {
  const schema = z
    .unknown()
    .refine((value) => parse(value) !== null, { error: `expected ${expected}`, abort: true });
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- `parse` has accepted the value as a T
  return schema.meta(jsonSchema) as z.ZodType<T>;
}

// Splits a codec's message into field path and reason, as in `nodes[2].repl.role: not …`.
const FIELD_ERROR_PATTERN = /^([A-Za-z_][\w.[\]]*): (.+)$/s;

/** Creates a schema from a codec of `@undermoon/cluster-meta`. */
export function fromJsonCodec<T>(codec: JsonCodec<T>): z.ZodType<T> {
  const { jsonSchema } = codec;
  const decode = (value: unknown, payload: z.core.ParsePayload): T => {
    const parsed = readJson(codec, value);
    if (parsed.ok) return parsed.value;
    const [, member, reason] = FIELD_ERROR_PATTERN.exec(parsed.message) ?? [];
    const path = member === undefined ? [] : [member];
    return reject(payload, reason ?? parsed.message, path, parsed.code === 'UNKNOWN_VALUE');
  };
  const json = '$ref' in jsonSchema ? describedAs(() => jsonSchema) : z.unknown().meta(jsonSchema);
  return convert(json, decode, codec.write);
}

/** Converts between a JSON object and its entries, in order. `__proto__` is an ordinary key. */
export function entriesOf<K extends string, V>(
  parseKey: (key: string) => K | null,
  expectedKey: string,
  valueSchema: z.ZodType<V>,
): z.ZodType<readonly (readonly [K, V])[]> {
  return convert(
    describedAs(() => ({ type: 'object', additionalProperties: toJsonSchema(valueSchema) })),
    (value, payload) => {
      if (!isJsonObject(value)) return reject(payload, 'expected an object', []);
      const entries: (readonly [K, V])[] = [];
      for (const [name, member] of Object.entries(value)) {
        const key = parseKey(name);
        if (key === null) return reject(payload, `expected ${expectedKey} as key`, [name]);
        const parsed = valueSchema.safeParse(member, { reportInput: true });
        if (!parsed.success) {
          for (const issue of parsed.error.issues)
            reject(payload, issue.message, [name, ...issue.path], isUnknownValue(issue));
          return z.NEVER;
        }
        entries.push([key, parsed.data]);
      }
      return entries;
    },
    (entries) =>
      Object.fromEntries(entries.map(([key, value]) => [key, encodePayload(valueSchema, value)])),
  );
}

/** Converts between a JSON object and a `Map`. The keys are written in sorted order. */
export function mapOf<K extends string, V>(
  ...args: Parameters<typeof entriesOf<K, V>>
): z.ZodType<ReadonlyMap<K, V>> {
  return convert(
    entriesOf(...args),
    (entries) => new Map(entries),
    (map) => [...map].toSorted(([left], [right]) => (left < right ? -1 : 1)),
  );
}

/** Converts a schema's input type to JSON Schema. Subschemas with an `id` are placed under `$defs`. */
export function toJsonSchema(schema: z.ZodType): JsonSchema {
  // Wrap the schema in an object, because the `id` of a root schema would be lost.
  const { properties, $defs } = z.toJSONSchema(z.object({ it: schema }), { io: 'input' });
  const { it } = { ...properties };
  const shape = typeof it === 'object' ? it : {};
  return $defs === undefined ? shape : { ...shape, $defs };
}

// Accepts any value. The JSON Schema is built lazily, because most programs never need it.
function describedAs(build: () => JsonSchema): z.ZodUnknown {
  return z.unknown().meta({
    get allOf(): readonly JsonSchema[] {
      return [build()];
    },
  });
}

/** Reports an error from the `decode` function of `convert`. Return its result. */
export function reject(
  payload: z.core.ParsePayload,
  message: string,
  path: PropertyKey[],
  isUnknown = false,
): never {
  payload.issues.push({
    code: 'custom',
    message,
    path,
    input: payload.value,
    params: { isUnknown },
  });
  return z.NEVER;
}
