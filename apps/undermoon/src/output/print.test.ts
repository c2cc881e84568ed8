import { expect, test } from 'vitest';

import { toPrintable } from './print.ts';
import { paint } from './status-table.ts';

test('replaces the control characters of escape sequences', () => {
  expect(toPrintable('\u001B]52;c;eA==\u0007 \u009B2J \u001B[8m \r \u202E')).toBe(
    '\uFFFD]52;c;eA==\uFFFD \uFFFD2J \uFFFD[8m \uFFFD \uFFFD',
  );
});

test.each(['good', 'bad', 'caution', 'faint', 'strong'] as const)('keeps the color %s', (color) => {
  const text = paint('a\n\tb', color, { hasColor: true });
  expect(toPrintable(text)).toBe(text);
});
