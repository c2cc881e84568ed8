import {
  UnknownFields,
  type ClusterName,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import * as z from 'zod';
import { convert } from './codecs.ts';

type Fields = z.core.$ZodShape;
type Frozen<T> = T extends unknown[] ? { readonly [I in keyof T]: Frozen<T[I]> } : T;
type FrozenObject<T> = { readonly [K in keyof T]: Frozen<T[K]> };

/**
 * The schema of a JSON object. Its type is read-only and has the doc comments of `fields`.
 * @internal
 */
export interface WireObject<F extends Fields> extends z.ZodType<
  FrozenObject<z.output<z.ZodObject<F>>>
> {
  /** The schemas by property name, for reuse in another object. */
  readonly fields: F;
}

/** `T` with strings and numbers in place of validated names, addresses and epochs. */
type Plain<T> = T extends ClusterName | NodeAddress
  ? string
  : T extends Epoch
    ? number
    : T extends object
      ? { readonly [K in keyof T]: Plain<T[K]> }
      : T;

type RequestObject<Json, F> = {
  readonly [K in keyof Json]:
    | Plain<z.output<F[K & keyof F]>>
    | (object extends Pick<Json, K> ? undefined : never);
};

/**
 * What a client passes for a schema: plain strings and numbers, which the broker validates. Fields with a default are
 * optional.
 * @internal
 */
export type RequestValue<S> = S extends { readonly fields: infer F extends Fields }
  ? RequestObject<z.input<z.ZodObject<F>>, F>
  : Plain<z.output<S>>;

/**
 * Creates the schema of an object whose keys are snake_case in JSON: `nodeNumber` is sent as `node_number`.
 * @param jsonNames The keys that do not follow that rule.
 * @param createObject Pass `z.strictObject` to reject unknown keys instead of ignoring them.
 */
export function wireObject<F extends Fields>(
  fields: F,
  jsonNames: { readonly [K in keyof NoInfer<F>]?: string } = {},
  createObject: (shape: Fields) => z.ZodType<Record<string, unknown>> = z.object,
): WireObject<F> {
  const members = Object.entries(fields).map(([name, schema]) => {
    const jsonName = jsonNames[name] ?? name.replaceAll(/[A-Z]/g, '_$&').toLowerCase();
    return { name, jsonName, schema };
  });
  const rename =
    (from: 'name' | 'jsonName', to: typeof from) => (source: Record<string, unknown>) => {
      const target: Record<string, unknown> = {};
      // A strict object keeps its unknown keys, so that the receiver can reject them.
      if (createObject === z.strictObject && from === 'name') {
        for (const key in source) if (!Object.hasOwn(fields, key)) target[key] = source[key];
      }
      for (const member of members) {
        const value = source[member[from]];
        if (value !== undefined) target[member[to]] = value;
      }
      return target;
    };
  const json = createObject(
    Object.fromEntries(members.map(({ jsonName, schema }) => [jsonName, schema])),
  );
  const isRenamed = members.some(({ name, jsonName }) => name !== jsonName);
  const [decode, encode] = [rename('jsonName', 'name'), rename('name', 'jsonName')];
  let schema: z.ZodType = json;
  if (createObject === z.looseObject) {
    const unknown = new UnknownFields(members.map(({ jsonName }) => jsonName));
    schema = convert(
      json,
      (source) => unknown.attach(decode(source), source),
      (value) => unknown.restore(encode(value), value),
    );
  } else if (isRenamed) schema = convert(json, decode, encode);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the parsed object has the keys of `fields`
  return Object.assign(schema, { fields }) as WireObject<F>;
}

/** Like `wireObject`, for data that a broker stores: the fields of a newer release are written back. */
export function storedObject<F extends Fields>(
  fields: F,
  jsonNames: { readonly [K in keyof NoInfer<F>]?: string } = {},
): WireObject<F> {
  return wireObject(fields, jsonNames, z.looseObject);
}
