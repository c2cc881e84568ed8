import { expect, it } from 'vitest';
import { checkLegacyMentions } from './legacy-mentions.ts';

it.each([
  ['docs/guides/import.md', 'As in 0.6.2.\nSet `chunkNumber`.', 2],
  ['docs/guides/import.md', 'After 0.6 seconds, 10.0.0.6 uses 0.6 to 1.6%.', 0],
  ['packages/resp/README.md', 'Push a chunk,\nas in 0.6.', 1],
  ['README.md', 'Upgrade from 0.6', 0],
  ['README.md', 'Upgrade from 0.6\nChunks', 2],
  ['docs/guides/upgrade-from-0.6.md#chunks', 'Chunks', 0],
])('checks %s with %j', (path, source, count) => {
  expect(checkLegacyMentions(path, source)).toHaveLength(count);
});
