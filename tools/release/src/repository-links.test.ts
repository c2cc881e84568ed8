import { expect, it } from 'vitest';
import { linkChartFile, linkManifest, linkReadme, parseRepositoryUrl } from './repository-links.ts';

const URL = 'https://example.com/owner/name';

it('reads the URL, if there is one', () => {
  expect(parseRepositoryUrl('{}')).toBeNull();
  expect(parseRepositoryUrl(JSON.stringify({ repository: URL }))).toBe(URL);
});

it.each(['', 'owner/name', `${URL}/`, `${URL}.git`, { url: URL }])('rejects %j', (repository) => {
  expect(() => parseRepositoryUrl(JSON.stringify({ repository }))).toThrow('must have the form');
});

it('adds the repository to a manifest', () => {
  expect(JSON.parse(linkManifest('{"name":"a"}', 'packages/a', URL))).toMatchObject({
    name: 'a',
    repository: { url: `git+${URL}.git`, directory: 'packages/a' },
  });
});

it('resolves the relative links of a README', () => {
  expect(linkReadme('[a](../../a.md#b) ![c](c.png)\n[d]: ../d', 'packages/a', URL)).toBe(
    `[a](${URL}/blob/main/a.md#b) ![c](${URL}/raw/main/packages/a/c.png)\n[d]: ${URL}/blob/main/packages/d`,
  );
});

it('leaves anchors, URLs and code blocks alone', () => {
  const readme = '[a](#a) [b](https://example.org)\n```js\nhandlers[name](value);\n```\n';
  expect(linkReadme(readme, 'packages/a', URL)).toBe(readme);
});

it('resolves the documentation paths of a chart', () => {
  expect(linkChartFile('a: docs/a.md#b\n"c": "docs/c/d.md"', URL)).toBe(
    `a: ${URL}/blob/main/docs/a.md#b\n"c": "${URL}/blob/main/docs/c/d.md"`,
  );
});
