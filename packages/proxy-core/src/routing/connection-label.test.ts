import { expect, test } from 'vitest';
import { decodeLabel, encodeLabel, PORT_KINDS } from './connection-label.ts';

test('round-trips labels and encodes them with a fixed length', () => {
  const lengths = new Set<number>();
  for (const kind of ['trial', ...PORT_KINDS] as const) {
    for (const id of [0, 1, 4_294_967_296, 999_999_999_999_999]) {
      const text = encodeLabel({ kind, id });
      expect(decodeLabel(text)).toEqual({ kind, id });
      lengths.add(text.length);
    }
  }
  expect([...lengths]).toHaveLength(1);
});
