import { expect, test } from 'vitest';
import { toOptions, toSettings } from './option-settings.ts';
import { readSettings } from './read-settings.ts';

const TABLE = {
  idleMs: { type: 'int', group: 'A', default: 5, doc: '' },
  threads: { setting: 'thread_number', type: 'int', group: 'A', default: null, doc: '' },
  version: { setting: false, type: 'string', default: '', doc: '' },
  token: { type: 'secret', group: 'A', default: null, hasFlag: false, doc: '' },
} as const;

const settings = toSettings(TABLE);

function readOptions(argv: string[], env = {}): unknown {
  const program = { name: 'a', summary: '', fileName: 'a.toml', obsolete: [], settings };
  return toOptions(TABLE, readSettings(program, { argv, env, readFile: () => '' }).values);
}

test('derives settings from options, and options from their values', () => {
  expect(Object.keys(settings)).toEqual(['idle_ms', 'thread_number', 'token', 'token_file']);
  expect(readOptions([])).toEqual({ idleMs: 5 });
  expect(readOptions(['--idle-ms=0', '--thread-number=2'])).toEqual({ idleMs: 0, threads: 2 });
});

test('reads a secret either directly or from a file', () => {
  const env = { UNDERMOON_TOKEN: 'a' };
  expect(settings.token).toMatchObject({ secret: true, hasFlag: false });
  expect(readOptions([], env)).toMatchObject({ token: 'a' });
  expect(readOptions(['--token-file=b'])).toMatchObject({ token: { file: 'b' } });
  expect(() => readOptions(['--token-file=b'], env)).toThrow('either token or token_file');
});
