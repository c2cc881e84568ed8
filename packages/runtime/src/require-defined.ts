/**
 * Returns a value that an invariant guarantees, such as an element at a known index.
 * @throws Error if it is `undefined`, which is a bug
 */
export function requireDefined<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('a required value is undefined');
  return value;
}
