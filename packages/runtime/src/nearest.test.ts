import { expect, it } from 'vitest';
import { findUnknownOption } from './nearest.ts';

const KNOWN = ['password', 'backendTimeoutMs', 'address'];

it.each([
  [{ password: 'x' }, null],
  [{ other: undefined }, null],
  [{ pasword: 'x' }, 'unknown option "pasword", did you mean "password"?'],
  [
    { backend_timeout_ms: 1 },
    'unknown option "backend_timeout_ms", did you mean "backendTimeoutMs"?',
  ],
  [{ port: 1 }, 'unknown option "port", did you mean "address"?'],
  [{ url: 'x' }, 'unknown option "url"'],
  ['redis://a', 'options: expected an object'],
  [undefined, 'options: expected an object'],
  [{ color: null }, 'unknown option "color"'],
])('checks the names in %o', (options, message) => {
  expect(findUnknownOption(options, KNOWN)).toBe(message);
});

it('names a nested option by its path', () => {
  expect(findUnknownOption({ caFil: 'x' }, ['caFile'], 'tls')).toBe(
    'unknown option "tls.caFil", did you mean "tls.caFile"?',
  );
});
