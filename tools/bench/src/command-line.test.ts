import { expect, it } from 'vitest';
import { parseCommandLine } from './command-line.ts';

it('parses each subcommand', () => {
  expect(parseCommandLine(['proxy', '--json', '--quick'])).toEqual({
    kind: 'proxy',
    isJson: true,
    isQuick: true,
    rounds: 3,
    only: [],
    isBuilt: true,
  });
  expect(
    parseCommandLine(['compare', '--base', 'main~1', '--only', 'get', '--only', 'set']),
  ).toEqual({
    kind: 'compare',
    isJson: false,
    isQuick: false,
    base: 'main~1',
    rounds: null,
    isBuilt: true,
    only: ['get', 'set'],
  });
  expect(parseCommandLine(['proxy', '--no-build'])).toMatchObject({
    rounds: 5,
    isBuilt: false,
  });
  expect(parseCommandLine(['allocation', '--where'])).toEqual({
    kind: 'allocation',
    isJson: false,
    isQuick: false,
    only: [],
    isBuilt: true,
    hasSites: true,
  });
  expect(parseCommandLine(['features', '--scale', '0.1', '--variant', 'acl'])).toMatchObject({
    rounds: 5,
    scale: 0.1,
    variants: ['acl'],
  });
  expect(parseCommandLine(['guard'])).toEqual({ kind: 'guard', only: [] });
  expect(parseCommandLine(['compare', '--base', 'main', '--rounds', '7'])).toMatchObject({
    rounds: 7,
  });
  expect(parseCommandLine(['--help'])).toEqual({ kind: 'help' });
});

it('rejects invalid arguments', () => {
  expect(() => parseCommandLine([])).toThrow(
    'proxy, compare, guard, allocation, failover, stalls, size, durability, migration, scaling, backup or load',
  );
  expect(() => parseCommandLine(['compare'])).toThrow('--base');
  expect(() => parseCommandLine(['proxy', 'twice'])).toThrow('unexpected arguments: twice');
  expect(() => parseCommandLine(['proxy', '--fast'])).toThrow('--fast');
  for (const rounds of ['0', '1.5', 'many']) {
    expect(() => parseCommandLine(['proxy', '--rounds', rounds])).toThrow('--rounds');
  }
});
