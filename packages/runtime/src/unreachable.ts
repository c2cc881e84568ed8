/**
 * Asserts that a `switch` is exhaustive. A missing case is a type error, and an unexpected value throws at run
 * time.
 */
export function unreachable(value: never): never {
  throw new Error(`unreachable: ${JSON.stringify(value)}`);
}
