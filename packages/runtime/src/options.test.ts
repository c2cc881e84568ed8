import { expect, test } from 'vitest';
import { OptionValidator } from './options.ts';

const parse = (value: unknown): string | null => (value === 'a:1' ? value : null);
const validator = new OptionValidator(Error, parse);

const TABLE = {
  count: { type: 'int', default: 2, min: 1, max: 3, doc: '' },
  isOpen: { type: 'bool', default: false, doc: '' },
  name: { type: 'string', default: null, doc: '' },
  mode: { type: 'enum', default: 'a', values: ['a', 'b'], doc: '' },
  address: { type: 'address', default: 'a:1', doc: '' },
  other: { type: 'address', default: '', doc: '' },
  peers: { type: 'list', default: [], parseUrl: parse, doc: '' },
  token: { type: 'secret', default: null, doc: '' },
} as const;

test('applies defaults to options that are not set', () => {
  const values = validator.resolve(TABLE, { count: undefined, mode: 'b', own: 1 }, { own: 0 });
  expect(values).toEqual({
    count: 2,
    isOpen: false,
    name: null,
    mode: 'b',
    address: 'a:1',
    other: null,
    peers: [],
    token: null,
  });
});

test.each<[object, string]>([
  [{ cont: 1 }, 'did you mean "in.count"?'],
  [{ count: 4 }, 'in.count: expected an integer from 1 to 3, got 4'],
  [{ count: '2' }, 'got string'],
  [{ isOpen: 'false' }, 'in.isOpen: expected a boolean'],
  [{ name: 1 }, 'in.name: expected a string'],
  [{ mode: 'c' }, "in.mode: expected 'a' or 'b'"],
  [{ address: '' }, 'in.address: expected host:port'],
  [{ peers: 'a:1' }, 'in.peers: expected an array'],
  [{ peers: ['a:1', 'b'] }, 'in.peers[1]: expected host:port or'],
  [{ token: '' }, 'in.token: expected a non-empty string'],
])('rejects %j', (input, message) => {
  expect(() => validator.resolve(TABLE, input, {}, 'in')).toThrow(message);
});
