import { COMMAND_NAMES, takesKeys } from '@undermoon/commands';
import { expect, test } from 'vitest';
import type { DiscoveredCommand } from '../../protocol/discovered-command.ts';
import { redactValues } from './redact-values.ts';

const JSON_SET: DiscoveredCommand = {
  name: 'json.set',
  arity: -4,
  flags: new Set(),
  firstKey: 1,
  lastKey: 1,
  keyStep: 1,
  categories: [],
  tips: [],
  specs: [],
  subcommands: new Map(),
};

function redact(args: readonly string[]): string {
  return redactValues(args, (name) => (name === JSON_SET.name ? JSON_SET : undefined))
    .join(' ')
    .replaceAll('(redacted)', '*');
}

test.each([
  ['set k v EX 1', 'set k *'],
  ['MSET a 1 b 2', 'MSET a * b *'],
  ['MSETEX 2 a 1 b 2 EX 1', 'MSETEX * a * b *'],
  ['HSET k field v', 'HSET k *'],
  ['EVAL source 2 a b v', 'EVAL * a b *'],
  ['EVAL source 3 a v', 'EVAL *'],
  ['SCRIPT LOAD source', 'SCRIPT LOAD *'],
  ['SCRIPT secret', 'SCRIPT *'],
  ['XGROUP CREATE k group $', 'XGROUP CREATE k *'],
  ['XREADGROUP GROUP STREAMS c STREAMS k >', 'XREADGROUP * k *'],
  ['GEORADIUSBYMEMBER k STORE 1 km STORE d', 'GEORADIUSBYMEMBER k * d'],
  ['PUBLISH channel v', 'PUBLISH *'],
  ['GET k v', 'GET *'],
  ['JSON.SET k $ v', 'JSON.SET k *'],
  ['hunter2 v', '*'],
])('reduces %s to %s', (line, expected) => {
  expect(redact(line.split(' '))).toBe(expected);
});

test('finds the keys of a truncated command', () => {
  const keys = Array.from({ length: 28 }, (_, i) => `k${i}`);
  const marker = '... (100 more arguments)';
  expect(redact(['EVAL', 'source', '100', ...keys, marker])).toBe(
    `EVAL * ${keys.join(' ')} ${marker}`,
  );
  expect(redact(['EVAL', 'source', '1', ...keys, '... (9999999999 more arguments)'])).toBe(
    'EVAL * k0 *',
  );
});

test('shows no argument of any command without keys', () => {
  const keyless = COMMAND_NAMES.filter((_, id) => !takesKeys(id));
  expect(keyless).toContain('config|set');
  for (const name of keyless) {
    for (let count = 1; count <= 8; count++) {
      const values = Array.from({ length: count }, () => 'secret');
      expect(redact([...name.split('|'), ...values])).toBe(`${name.replace('|', ' ')} *`);
    }
  }
});
