// Reads the built declarations as a consumer's editor does. Needs `pnpm build`.
import path from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';

const PACKAGES = path.join(import.meta.dirname, '../../../packages');

/** Returns the tooltip of each property that an editor offers in the argument of `create`. */
function readTooltips(name: string, create: string): Map<string, string> {
  const file = path.join(PACKAGES, name, 'consumer.ts');
  const source = `import { ${create} } from '@undermoon/${name}'; ${create}({});`;
  const service = ts.createLanguageService({
    ...ts.sys,
    useCaseSensitiveFileNames: () => true,
    getCompilationSettings: () => ({
      module: ts.ModuleKind.NodeNext,
      strict: true,
      lib: ['lib.es5.d.ts'],
      types: [],
    }),
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    getScriptFileNames: () => [file],
    getScriptVersion: () => '1',
    // Third-party declarations take long to load, and do not affect the tooltips.
    fileExists: (each) => !/node_modules\/(?!@undermoon)/.test(each) && ts.sys.fileExists(each),
    getScriptSnapshot: (each) =>
      ts.ScriptSnapshot.fromString(each === file ? source : (ts.sys.readFile(each) ?? '')),
  });
  const at = source.lastIndexOf('}');
  const tooltips = new Map<string, string>();
  for (const entry of service.getCompletionsAtPosition(file, at, {})?.entries ?? []) {
    const details = service.getCompletionEntryDetails(
      file,
      at,
      entry.name,
      {},
      undefined,
      {},
      undefined,
    );
    tooltips.set(entry.name, ts.displayPartsToString(details?.documentation));
  }
  service.dispose();
  return tooltips;
}

test.each([
  [
    'proxy-core',
    'createProxyServer',
    'outputSoftMs',
    'Maximum time that a client may stay above `outputSoftBytes`. Default: `60000` (milliseconds).',
  ],
  [
    'broker-core',
    'createBroker',
    'failureTtl',
    'Time after which a failure report expires. Default: `60` (seconds).',
  ],
  [
    'failover',
    'createCoordinator',
    'reporterId',
    'Name used in failure reports. Must be unique per coordinator, and should stay the same across restarts. Default: the host name, with `@` and `metricsAddress` if that is set.',
  ],
])('every option of the built %s has a tooltip', (name, create, option, expected) => {
  const tooltips = readTooltips(name, create);
  expect(tooltips.get(option)).toBe(expected);
  expect([...tooltips].filter(([, text]) => text === '')).toEqual([]);
});
