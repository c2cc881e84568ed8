import { expect, it } from 'vitest';

import { parseServerArguments } from './server-arguments.ts';

it('reads settings and modules as redis-server does', () => {
  const args = ['--loadmodule', 'my dir/a.so', 'x=1,y=2', '-1', '--loadmodule=b.so'];
  const more = '--HZ 5 --hz 20 --save 900 1 --save 60 5 --json.depth=9'.split(' ');
  expect(parseServerArguments([...args, ...more], true)).toEqual({
    settings: { hz: '20', save: '900 1 60 5', 'json.depth': '9' },
    modules: [['my dir/a.so', 'x=1,y=2', '-1'], ['b.so']],
  });
});

it.each([
  ['3', 'unexpected argument "3"'],
  ['--keep', 'Options of "up" go before "--"'],
  ['--port 6379', 'Pass --port or --host'],
  ['--requirepass secret', 'Pass --secure'],
  ['--appendonly no', 'Leave it out with --keep'],
])('rejects %s', (args, message) => {
  expect(() => parseServerArguments(args.split(' '), true)).toThrow(message);
});
