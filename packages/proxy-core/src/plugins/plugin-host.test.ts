import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import { parsePlugins } from './parse-plugin.ts';
import { PluginHost } from './plugin-host.ts';

test("matches a module's command that has flags but no categories", () => {
  const plugins = parsePlugins([{ name: 'writes', match: ['@write'], onCommand: () => undefined }]);
  const host = new PluginHost(plugins, { clock: systemClock, logger: silentLogger });
  const info = {
    name: 'queue.pop',
    arity: 2,
    flags: new Set(['write', 'blocking', 'module']),
    firstKey: 1,
    lastKey: 1,
    keyStep: 1,
    categories: [],
    tips: [],
    specs: [],
    subcommands: new Map(),
  };
  expect(host.createType(info.name, -1, info)).toMatchObject({
    categories: ['@write', '@blocking'],
    plugins,
  });
});
