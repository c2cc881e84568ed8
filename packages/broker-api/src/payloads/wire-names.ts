import { z } from 'zod';

type CamelCase<K> = K extends `${infer Head}_${infer Tail}`
  ? `${Head}${Capitalize<CamelCase<Tail>>}`
  : K;

/** `T` with its snake_case keys converted to camelCase. */
export type Renamed<T> = { [K in keyof T as CamelCase<K>]: T[K] };

/** Creates an object schema that converts snake_case keys to camelCase: `node_number` becomes `nodeNumber`. */
export function wireObject<S extends z.core.$ZodLooseShape>(
  shape: S,
): z.ZodType<Renamed<z.output<z.ZodObject<S>>>> {
  const names = Object.keys(shape).map(
    (name) => [name, name.replaceAll(/_[a-z]/g, (part) => part.slice(1).toUpperCase())] as const,
  );
  return z.object(shape).transform((value) => {
    const members: Readonly<Record<string, unknown>> = value;
    const entries = names.flatMap(([name, camelName]) =>
      name in members ? [[camelName, members[name]] as const] : [],
    );
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the keys were renamed exactly as the type describes
    return Object.fromEntries(entries) as Renamed<typeof value>;
  });
}

/** Converts an object's top-level keys to snake_case. Values are unchanged. */
export function toWire(value: object): Readonly<Record<string, unknown>> {
  return Object.fromEntries(
    Object.entries(value).map(([name, member]: [string, unknown]) => [
      name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
      member,
    ]),
  );
}

/** Makes a field optional, with `null` as its default. */
export function orNull<T>(schema: z.ZodType<T>): z.ZodType<T | null> {
  return schema.optional().transform((value) => value ?? null);
}
