import { fileURLToPath } from 'node:url';

import { tryPackedServer } from '@undermoon/testkit';
import { expect, it } from 'vitest';

const PACKAGE = fileURLToPath(new URL('..', import.meta.url));

it('runs from its packed tarball alone in an empty folder', { timeout: 120_000 }, async () => {
  let page = '';
  const seen = await tryPackedServer(PACKAGE, async (address) => {
    page = await (await fetch(`http://${address}/`)).text();
  });
  for (const { code, stderr } of [seen.help, seen.config]) {
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  }
  expect(seen.help.stdout).toContain('--meta-filename <text>');
  expect(seen.version.stdout).toMatch(/^undermoon-broker\/\d+\.\d+\.\d+ /);
  expect(seen.config.stdout).toContain('address = "127.0.0.1:7799" # default\n');
  expect(seen.readyLine).toMatch(/^undermoon-broker listening on 127\.0\.0\.1:\d+$/);
  expect(page).toContain('<title>');
  expect(seen.stopped.code).toBe(0);
});
