import { expect, expectTypeOf, it } from 'vitest';
import { ok, err, type Outcome } from './outcome.ts';

function half(value: number): Outcome<number, 'ODD' | 'NEGATIVE'> {
  if (value < 0) return err('NEGATIVE', `${value} is below 0`);
  return value % 2 === 0 ? ok(value / 2) : err('ODD', `${value} is odd`);
}

it('carries a value', () => {
  expect(half(4)).toEqual({ ok: true, value: 2 });
});

it('carries an error code and a message', () => {
  const outcome = half(3);
  expect(outcome).toEqual({ ok: false, code: 'ODD', message: '3 is odd' });
  if (!outcome.ok) expectTypeOf(outcome.code).toEqualTypeOf<'ODD' | 'NEGATIVE'>();
});
