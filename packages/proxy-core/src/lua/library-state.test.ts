import { expect, test } from 'vitest';
import { findLibraryState } from './library-state.ts';
import { SyntaxTree } from './syntax-tree.ts';

const inFunction = (body: string): string =>
  `local other, state = 1, {}\nredis.register_function('f', function(keys, args) ${body} end)`;

test.each([
  'state = 1',
  'state.calls = 1',
  'state[keys[1]].calls = 1',
  'local a; a, state = 1, 2',
  'local a; state, a = 1, 2',
  'table.insert(state, 1)',
  'if args[1] then local state = 1 end state = 2',
  'for _, state in ipairs(args) do end state = 2',
  'pcall(function() state = 2 end)',
])('finds the state in: %s', (body) => {
  expect(findLibraryState(new SyntaxTree(inFunction(body)))).toBe('state');
});

test.each([
  'return state.calls == 1',
  'local state = {} state.calls = 1',
  'local a = state\nlocal b = 1',
  'local a, b = 1, state\nb = 1',
  'return { state, state = 1 }',
  'args.state = state[1]',
  'args[state] = 1',
  'table.insert(args, state)',
  'for state = 1, 2 do state = 3 end',
  'local function helper(a, state) state.calls = 1 end',
  "return 'state = 1' -- state = 1\n",
])('finds no state in: %s', (body) => {
  expect(findLibraryState(new SyntaxTree(inFunction(body)))).toBeNull();
});

test('allows a library to fill its tables while it loads', () => {
  const code =
    'local M = {} M.limit = 1 function M.get() return M.limit end for i = 1, 3 do M[i] = i end';
  expect(findLibraryState(new SyntaxTree(code))).toBeNull();
});
