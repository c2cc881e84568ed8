import { isJsonObject } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { getOrCreate } from '@undermoon/runtime';

type Encoder = (value: unknown) => unknown;

const encoders = new WeakMap<z.core.$ZodType, Encoder>();
const unchanged: Encoder = (value) => value;

/**
 * Converts a payload to its JSON form, with only the fields that its schema declares, in that order. Unlike
 * `z.encode`, it leaves validation to the receiver, because a broker encodes its entire state whenever it saves it.
 */
export function encodePayload<T>(schema: z.ZodType<T>, value: NoInfer<T>): unknown {
  return getEncoder(schema)(value);
}

function getEncoder(schema: z.core.$ZodType): Encoder {
  return getOrCreate(encoders, schema, () => createEncoder(schema));
}

function createEncoder(schema: z.core.$ZodType): Encoder {
  if (schema instanceof z.ZodCodec) {
    const { reverseTransform } = schema.def;
    const encode = getEncoder(schema.in);
    return (value) => encode(reverseTransform(value, { value, issues: [] }));
  }
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodNullable) {
    const encode = getEncoder(schema.unwrap());
    return (value) => (value === undefined || value === null ? value : encode(value));
  }
  if (schema instanceof z.ZodArray) {
    const encode = getEncoder(schema.element);
    return encode === unchanged
      ? encode
      : (value) => (Array.isArray(value) ? value.map(encode) : value);
  }
  if (schema instanceof z.ZodTuple) {
    const items = schema.def.items.map(getEncoder);
    if (items.every((encode) => encode === unchanged)) return unchanged;
    return (value) => (Array.isArray(value) ? items.map((encode, at) => encode(value[at])) : value);
  }
  if (schema instanceof z.ZodObject) return createObjectEncoder(schema.def);
  if (isPlainJson(schema)) return unchanged;
  throw new TypeError(
    `cannot encode this ${schema._zod.def.type} schema; define it with convert()`,
  );
}

function createObjectEncoder({ shape, catchall }: z.core.$ZodObjectDef): Encoder {
  const fields = Object.entries(shape).map(([name, field]) => ({
    name,
    encode: getEncoder(field),
  }));
  return (value) => {
    if (!isJsonObject(value)) return value;
    const json: Record<string, unknown> = {};
    for (const { name, encode } of fields) {
      const member = encode(value[name]);
      if (member !== undefined) json[name] = member;
    }
    // A stored object keeps its unknown keys. So does a strict one, so that the receiver can reject them.
    if (catchall !== undefined)
      for (const name in value) if (!Object.hasOwn(shape, name)) json[name] = value[name];
    return json;
  };
}

const PLAIN_TYPES = ['string', 'number', 'boolean', 'null', 'literal', 'enum', 'unknown'];

function isPlainJson(schema: z.core.$ZodType): boolean {
  if (schema instanceof z.ZodUnion)
    return schema.options.every((option) => getEncoder(option) === unchanged);
  if (schema instanceof z.ZodRecord) return getEncoder(schema.valueType) === unchanged;
  return PLAIN_TYPES.includes(schema._zod.def.type);
}
