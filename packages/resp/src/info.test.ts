import { expect, test } from 'vitest';
import { parseInfo } from './info.ts';

test('parses the fields of all sections', () => {
  const fields = parseInfo('# A\r\nhost:::1\r\nfile:\r\n\r\n# B\ncmdstat_acl|log:calls=1');
  expect(Object.fromEntries(fields)).toEqual({
    host: '::1',
    file: '',
    'cmdstat_acl|log': 'calls=1',
  });
});
