import { expect } from 'vitest';
import type { Outcome } from '@undermoon/runtime';

/** Returns the value of a successful outcome, and throws otherwise. */
export function unwrap<T>(outcome: Outcome<T, string>): T {
  if (!outcome.ok) throw new Error(`unexpected error: ${outcome.code}: ${outcome.message}`);
  return outcome.value;
}

/** Asserts that the outcome failed and returns `<code>: <message>`. */
export function expectError(outcome: Outcome<unknown, string>): string {
  expect(outcome).toMatchObject({ ok: false });
  return outcome.ok ? '' : `${outcome.code}: ${outcome.message}`;
}
