import { describe, expect, test } from 'vitest';
import { readCommandList } from './command-list.ts';
import { commandsWithoutGenerator, ProgramGenerator } from './generator.ts';
import { GRAMMAR } from './grammar.ts';
import { parseGrammar } from './grammar-parser.ts';
import { formatProgram } from './program.ts';

function generateProgram(seed: number): string[] {
  const generator = new ProgramGenerator(seed, readCommandList());
  return formatProgram(Array.from({ length: 200 }, () => generator.nextBatch()));
}

describe('the generator', () => {
  test('covers every command that the proxy supports', () => {
    // To fix a failure, add a line to grammar.ts or a scene to scenes.ts.
    expect(commandsWithoutGenerator(readCommandList())).toEqual([]);
  });

  test('has grammar lines only for existing commands', () => {
    const { arities } = readCommandList();
    const unknown = parseGrammar(GRAMMAR).filter(({ command }) => !arities.has(command));
    expect(unknown.map(({ command }) => command)).toEqual([]);
  });

  test('is deterministic for a seed', () => {
    expect(generateProgram(7)).toEqual(generateProgram(7));
    expect(generateProgram(7)).not.toEqual(generateProgram(8));
  });
});

test('parses the markers, choices, repeats and rule of a grammar line', () => {
  const [form] = parseGrammar('? ! cmd|sub <k>+ [(A | <v> B)] - + => sorted');
  expect(form).toEqual({
    command: 'cmd|sub',
    parts: [
      { kind: 'repeat', part: { kind: 'word', name: 'k' } },
      {
        kind: 'optional',
        parts: [
          {
            kind: 'choice',
            options: [
              [{ kind: 'literal', text: 'A' }],
              [
                { kind: 'word', name: 'v' },
                { kind: 'literal', text: 'B' },
              ],
            ],
          },
        ],
      },
      { kind: 'literal', text: '-' },
      { kind: 'literal', text: '+' },
    ],
    rule: 'sorted',
    isCorruptible: false,
    isUnconditional: true,
  });
  expect(() => parseGrammar('cmd (a')).toThrow(/missing \) in "cmd \(a"/);
  expect(() => parseGrammar('cmd => guess')).toThrow(/unknown rule in "cmd => guess"/);
});
