import { isDeepStrictEqual } from 'node:util';

/** An unvalidated JSON object. */
export type Fields = Readonly<Record<string, unknown>>;

export const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Returns the value if it is an object, or an empty object otherwise. */
export const asFields = (value: unknown): Fields => (isFields(value) ? value : {});

export const asString = (value: unknown): string => (typeof value === 'string' ? value : '');

/** Returns the value at `path`, or `undefined` if there is none. */
export function valueAt(value: unknown, path: readonly string[]): unknown {
  return path.reduce<unknown>((inner, name) => asFields(inner)[name], value);
}

/** Returns a copy with `value` at `path`. Passing `undefined` removes the field. */
export function withValue(fields: Fields, path: readonly string[], value: unknown): Fields {
  const [name, ...rest] = path;
  if (name === undefined) return fields;
  const { [name]: old, ...others } = fields;
  const next = rest.length === 0 ? value : withValue(asFields(old), rest, value);
  return next === undefined ? others : { ...fields, [name]: next };
}

/** Applies a JSON merge patch: arrays are replaced, and `null` removes a field. */
export function merge(old: unknown, change: unknown): unknown {
  if (!isFields(change)) return change;
  const merged: Record<string, unknown> = { ...asFields(old) };
  for (const [name, value] of Object.entries(change)) {
    if (value === null) delete merged[name];
    else merged[name] = merge(merged[name], value);
  }
  return merged;
}

/** Lists the paths of all leaf values. */
export function listLeafPaths(value: unknown, path: readonly string[] = []): readonly string[][] {
  if (!isFields(value) || Object.keys(value).length === 0) return [[...path]];
  return Object.entries(value).flatMap(([name, inner]) => listLeafPaths(inner, [...path, name]));
}

export const isSame = (one: unknown, other: unknown): boolean => isDeepStrictEqual(one, other);
