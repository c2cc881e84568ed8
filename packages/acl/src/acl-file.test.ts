import { expect, test } from 'vitest';
import { parseAclFile } from './acl-file.ts';

test('reads what newer servers save, without granting more', () => {
  const parsed = parseAclFile(
    [
      '# A comment',
      'user a on nopass ~* &* alldbs +@all -cluster|migration (alldbs ~b +get +unknown)\r',
      '\uFEFF# Another file, appended',
      'user undermoon-mirror:0 on nopass +@all',
    ].join('\n'),
  );
  expect(parsed.ok && [...parsed.value.users]).toEqual([
    ['a', 'on nopass ~* &* +@all (~b resetchannels -@all +get)'],
  ]);
  expect(parsed.ok && parsed.value.warnings).toHaveLength(3);
});

test.each([
  'user b db=1,2',
  'user b (resetdbs)',
  'user b -unknown',
  'user b -@unknown',
  'user b -object|unknown',
  'user a',
  'requirepass secret',
  'user b on >my secret +@all',
  'user b on secret +@all',
  'user b on >secret\u00A0 +@all',
])('rejects "%s"', (line) => {
  const parsed = parseAclFile(`user a\n${line}`);
  expect(parsed.ok || parsed.message).toMatch(/^line 2: (?!.*secret)/);
});
