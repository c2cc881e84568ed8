// The JSON forms that proxies read. They do not use zod, as the broker's API does: it takes 1.7 times as long for the
// metadata of 256 shards, and several times as long before it is warm, while the proxy's clients wait.
import { err, ok, tryParseJson, type Outcome } from '@undermoon/runtime';
import { parseClusterName, type ClusterName } from '../cluster-name.ts';
import { parseEpoch, type Epoch } from '../epoch.ts';
import { UnknownFields } from '../newer-release.ts';
import { parseNodeAddress, type NodeAddress } from '../node-address.ts';
import { parseShardId, SHARD_ID_MAX } from '../node.ts';

/**
 * The result of parsing a JSON value. An error message starts with the path of the invalid field. `UNKNOWN_VALUE` means
 * that the value is well-formed, and may come from a newer release.
 */
export type JsonOutcome<T> = Outcome<T, 'INVALID_JSON_FIELD' | 'UNKNOWN_VALUE'>;

/** A JSON Schema object. */
export type JsonSchema = Readonly<Record<string, unknown>>;

/** Converts between a value and its JSON representation. */
export interface JsonCodec<T> {
  /** Throws a `JsonFieldError` if the value is invalid. */
  readonly read: (value: unknown) => T;
  /** Returning `undefined` omits the member. */
  readonly write: (value: T) => unknown;
  /** Describes what `write` returns. `read` may be more lenient about missing members, and stricter about limits. */
  readonly jsonSchema: JsonSchema;
  /** True if `write` may omit the member. */
  readonly isOptional?: boolean;
}

/** The JSON Schemas of common values. `count` is a non-negative integer, such as an epoch. */
export const JSON_SCHEMAS: Readonly<Record<'address' | 'clusterName' | 'count', JsonSchema>> = {
  address: { type: 'string', pattern: '^.+:[0-9]{1,5}$', examples: ['10.0.0.1:6001'] },
  clusterName: { type: 'string', pattern: '^[A-Za-z0-9@_-]{1,31}$' },
  count: { type: 'integer', minimum: 0, maximum: Number.MAX_SAFE_INTEGER },
};

/** Returns the JSON Schema of an object. By default, all its members are required. */
export function describeObject(
  properties: Readonly<Record<string, JsonSchema>>,
  required: readonly string[] = Object.keys(properties),
): JsonSchema {
  return { type: 'object', properties, required };
}

/** Gives a codec's schema a name, under which an OpenAPI document lists it once. */
export function named<T>(name: string, codec: JsonCodec<T>): JsonCodec<T> {
  return { ...codec, jsonSchema: { $ref: `#/$defs/${name}`, $defs: { [name]: codec.jsonSchema } } };
}

/** Adds a description to a codec's schema. */
export function described<T>(description: string, codec: JsonCodec<T>): JsonCodec<T> {
  return { ...codec, jsonSchema: { ...codec.jsonSchema, description } };
}

/** An invalid JSON value. Each enclosing parser prepends its part of the path. */
export class JsonFieldError extends Error {
  readonly code: 'INVALID_JSON_FIELD' | 'UNKNOWN_VALUE';
  readonly #reason: string;
  #path = '';

  /**
   * @param expected Phrased to follow "not" in the message.
   * @param isExtensible Whether a newer release may accept this value.
   */
  constructor(value: unknown, expected: string, isExtensible = false) {
    super();
    this.code = isExtensible ? 'UNKNOWN_VALUE' : 'INVALID_JSON_FIELD';
    this.#reason = value === undefined ? `missing, should be ${expected}` : `not ${expected}`;
    this.message = this.#reason;
  }

  /** Prepends a path segment, such as `nodes` or `[2]`. */
  within(segment: string): this {
    const dot = segment === '' || this.#path === '' || this.#path.startsWith('[') ? '' : '.';
    this.#path = `${segment}${dot}${this.#path}`;
    this.message = this.#path === '' ? this.#reason : `${this.#path}: ${this.#reason}`;
    return this;
  }
}

/** Parses a value and returns errors as an outcome. `path` is the prefix for error messages. */
export function readJson<T>({ read }: JsonCodec<T>, value: unknown, path = ''): JsonOutcome<T> {
  try {
    return ok(read(value));
  } catch (error) {
    const { code, message } = prependPath(path, error);
    return err(code, message);
  }
}

/** Prepends a path segment to a `JsonFieldError`. Rethrows any other error. */
export function prependPath(segment: string, error: unknown): JsonFieldError {
  if (error instanceof JsonFieldError) return error.within(segment);
  throw error;
}

/** Checks for a JSON object (not an array or null). */
export function isJsonObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** A codec for an object with one member per property of `T`. Unknown members are ignored. */
export function objectOf<T extends object>(
  fields: {
    readonly [K in keyof T]-?: readonly [key: string, form: JsonCodec<T[K]>];
  },
  unknown?: UnknownFields,
): JsonCodec<T> {
  const properties: Record<string, JsonSchema> = {};
  const required: string[] = [];
  for (const name in fields) {
    const [key, { jsonSchema, isOptional = false }] = fields[name];
    properties[key] = jsonSchema;
    if (!isOptional) required.push(key);
  }
  return {
    jsonSchema: describeObject(properties, required),
    read: (value) => {
      if (!isJsonObject(value)) throw new JsonFieldError(value, 'an object');
      const result: Partial<T> = {};
      for (const name in fields) {
        const [key, codec] = fields[name];
        try {
          const member = codec.read(value[key]);
          if (member !== undefined) result[name] = member;
        } catch (error) {
          throw prependPath(key, error);
        }
      }
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the loop has set every property
      return (unknown?.attach(result, value) ?? result) as T;
    },
    write: (value) => {
      const json: Record<string, unknown> = {};
      for (const name in fields) {
        const [key, codec] = fields[name];
        const member = codec.write(value[name]);
        if (member !== undefined) json[key] = member;
      }
      return unknown?.restore(json, value) ?? json;
    },
  };
}

/** Like `objectOf`, for data that is stored or relayed: unknown members are written back. */
export function storedObjectOf<T extends object>(
  fields: Parameters<typeof objectOf<T>>[0],
): JsonCodec<T> {
  const names = Object.values<readonly [string, unknown]>(fields).map(([key]) => key);
  return objectOf(fields, new UnknownFields(names));
}

/** Combines `named` and `objectOf`. */
export function namedObject<T extends object>(
  name: string,
  fields: Parameters<typeof objectOf<T>>[0],
): JsonCodec<T> {
  return named(name, objectOf(fields));
}

/** A codec for an array of at most `lengthMax` elements. */
export function arrayOf<T>(
  codec: JsonCodec<T>,
  lengthMax: number = Infinity,
): JsonCodec<readonly T[]> {
  return {
    read: (value) => {
      if (!Array.isArray(value) || value.length > lengthMax) {
        const limit = lengthMax === Infinity ? '' : ` of at most ${lengthMax} elements`;
        throw new JsonFieldError(value, `an array${limit}`);
      }
      return value.map((item: unknown, index) => {
        try {
          return codec.read(item);
        } catch (error) {
          throw prependPath(`[${index}]`, error);
        }
      });
    },
    write: (value) => value.map((item) => codec.write(item)),
    jsonSchema: { type: 'array', items: codec.jsonSchema },
  };
}

/** A codec for a member that may be null or missing. `null` is written as `null`. */
export function nullable<T>({ read, write, jsonSchema }: JsonCodec<T>): JsonCodec<T | null> {
  return {
    read: (value) => (value === undefined || value === null ? null : read(value)),
    write: (value) => (value === null ? null : write(value)),
    jsonSchema: { anyOf: [jsonSchema, { type: 'null' }] },
  };
}

/** Like `nullable`, but omits the member instead of writing `null`. */
export function optional<T>(codec: JsonCodec<T>): JsonCodec<T | null> {
  const { read, write } = nullable(codec);
  return { ...codec, read, write: (value) => write(value) ?? undefined, isOptional: true };
}

/** A codec for an optional property. Its member may be null or missing. */
export function omissible<T>({ read, write, jsonSchema }: JsonCodec<T>): JsonCodec<T | undefined> {
  return {
    read: (value) => (value === undefined || value === null ? undefined : read(value)),
    write: (value) => (value === undefined ? undefined : write(value)),
    jsonSchema,
    isOptional: true,
  };
}

/** A codec for an array that is omitted when empty. */
export function optionalArrayOf<T>(codec: JsonCodec<T>): JsonCodec<readonly T[]> {
  const { read, write, ...schema } = optional(arrayOf(codec));
  return {
    ...schema,
    read: (value) => read(value) ?? [],
    write: (value) => write(value.length === 0 ? null : value),
  };
}

/** A codec for a value that needs validation but no conversion. `parse` returns `null` for invalid input. */
export function scalar<T>(
  parse: (value: unknown) => T | null,
  expected: string,
  jsonSchema: JsonSchema = { description: expected },
): JsonCodec<T> {
  return {
    read: (value) => {
      const parsed = parse(value);
      if (parsed === null)
        throw new JsonFieldError(
          value,
          expected,
          'enum' in jsonSchema && typeof value === 'string',
        );
      return parsed;
    },
    write: (value) => value,
    jsonSchema,
  };
}

export const EPOCH: JsonCodec<Epoch> = scalar(
  (value) => (typeof value === 'number' ? parseEpoch(value) : null),
  `an integer from 0 to ${Number.MAX_SAFE_INTEGER}`,
  JSON_SCHEMAS.count,
);

export const SHARD_ID: JsonCodec<number> = scalar(
  (value) => (typeof value === 'number' ? parseShardId(value) : null),
  `an integer from 1 to ${SHARD_ID_MAX}`,
  { type: 'integer', minimum: 1, maximum: SHARD_ID_MAX },
);

export const ADDRESS: JsonCodec<NodeAddress> = scalar(
  parseNodeAddress,
  'an address host:port',
  JSON_SCHEMAS.address,
);

export const CLUSTER_NAME: JsonCodec<ClusterName> = scalar(
  parseClusterName,
  'a cluster name (1 to 31 of A-Z a-z 0-9 @ - _)',
  JSON_SCHEMAS.clusterName,
);

export const ID_PATTERN: RegExp = /^[\w-]{1,128}$/;

/** A run ID, boot ID or request ID. */
export const ID: JsonCodec<string> = scalar(
  (value) => (typeof value === 'string' && ID_PATTERN.test(value) ? value : null),
  'an ID (1 to 128 of A-Z a-z 0-9 - _)',
  { type: 'string', pattern: ID_PATTERN.source },
);

export function isAmount(value: unknown): value is number {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0;
}

export const AMOUNT: JsonCodec<number> = scalar(
  (value) => (isAmount(value) ? value : null),
  'a number of at least 0',
);

export const BOOLEAN: JsonCodec<boolean> = scalar(
  (value) => (typeof value === 'boolean' ? value : null),
  'a boolean',
  { type: 'boolean' },
);

/** A codec for one of the given strings. */
export function oneOf<const T extends string>(values: readonly T[]): JsonCodec<T> {
  return scalar(
    (value) => values.find((allowed) => allowed === value) ?? null,
    `one of ${values.join(', ')}`,
    { type: 'string', enum: values },
  );
}

/** Parses JSON text and then its value. */
export function readJsonText<T>(codec: JsonCodec<T>, text: string): JsonOutcome<T> {
  const value = tryParseJson(text);
  return value === undefined ? err('INVALID_JSON_FIELD', 'not JSON') : readJson(codec, value);
}
