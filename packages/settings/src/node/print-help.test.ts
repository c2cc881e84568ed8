import { expect, it, onTestFinished, vi } from 'vitest';

import { SAMPLE } from '../../test/sample-program.ts';
import { printHelp } from './print-help.ts';

it('lists every flag with its default and keeps lines short', () => {
  const info = vi.spyOn(console, 'info').mockImplementation(() => undefined);
  onTestFinished(() => info.mockRestore());
  printHelp(SAMPLE, '1.2.3');
  const text = info.mock.calls.join('\n');
  expect(text).toContain('sample/1.2.3');
  expect(text).toMatch(/--slow-log-len <number> +How many .*\. \(default: 1024 entries\)/);
  expect(text).toMatch(/--announce-address <host:port> +.* \(default: the value of `address`\)/);
  expect(text).toMatch(/General:\n {2}-h, --help +Show this help\./);
  for (const line of text.split('\n')) expect(line.length).toBeLessThanOrEqual(100);
});
