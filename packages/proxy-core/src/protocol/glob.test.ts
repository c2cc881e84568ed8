import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { matchesClientGlob } from './glob.ts';

const matches = (pattern: string, text: string): boolean =>
  matchesClientGlob(Buffer.from(pattern, 'latin1'), Buffer.from(text, 'latin1'));

test.each([
  ['*', '', true],
  ['*', 'save', true],
  ['s*', 'save', true],
  ['*ve', 'save', true],
  ['s*v*', 'save', true],
  ['s?ve', 'save', true],
  ['s?ve', 'sve', false],
  ['SAVE', 'save', false],
  ['s\u00ff*', 's\u00ff\u0000', true],
  ['save', 'saves', false],
  ['', 'save', false],
  ['', '', true],
  ['s[abc]ve', 'save', true],
  ['s[^abc]ve', 'save', false],
  ['s[^x]ve', 'save', true],
  ['s[b-z]ve', 'save', false],
  ['s[z-a]ve', 'save', true],
  ['s[a', 'sa', true],
  ['s[]ave', 'save', false],
  [String.raw`s\ave`, 'save', true],
  [String.raw`\*`, '*', true],
  [String.raw`\*`, 'a', false],
  [String.raw`[\]]`, ']', true],
  [String.raw`[\a-c]`, 'b', false],
  [String.raw`[\a-c]`, '-', true],
  ['a*b*c', 'aXbXbXc', true],
  ['a*b*c', 'aXbXbX', false],
])('glob %j on %j: %s', (pattern, text, expected) => {
  expect(matches(pattern, text)).toBe(expected);
});

test('avoids exponential time on a malicious pattern', () => {
  const started = process.cpuUsage().user;
  expect(matches('*a'.repeat(200), `${'a'.repeat(5000)}b`)).toBe(false);
  expect(process.cpuUsage().user - started).toBeLessThan(3_000_000);
});

test('gives up on a match that takes too many steps', () => {
  const text = `${'a'.repeat(5000)}b`;
  expect(matches('*aab', text)).toBe(true);
  expect(matches(`*${'a'.repeat(1000)}b`, text)).toBe(false);
  expect(matches(`*[${'b'.repeat(1000)}]`, text)).toBe(false);
});

test('terminates on any input, and matches a text against its escaped form', async () => {
  await fc.assert(
    fc.property(fc.string(), fc.string(), (pattern, text) => {
      matches(pattern, text);
      const escaped = text.replaceAll(/[*?[\]\\^-]/g, String.raw`\$&`);
      expect(matches(escaped, text)).toBe(true);
    }),
  );
});
