import { expect, it } from 'vitest';
import { parseSecretLines } from './secret-lines.ts';

it.each([
  [' new \t\n\n\uFEFFold\u00A0\n', ['new', 'old']],
  ['# production\n##\n; note\n// note\ncorrect horse\n', ['correct horse']],
  ['# note\n#x9!\n', ['#x9!']],
  ['new\n\\#x9!\n//b64+==\na#b', ['new', '#x9!', '//b64+==', 'a#b']],
])('reads %j', (text, secrets) => {
  expect(parseSecretLines(text, 'file')).toEqual(secrets);
});

it.each([
  ['\n', 'file is empty'],
  ['# hunter2\n', 'file has only comments'],
  ['new\n#hunter2\n', 'file, line 2: may be a comment or a secret'],
  ['\nhunter2 # production', 'file, line 2: a comment must be on a line of its own'],
  ['hunter2\u200B', 'file, line 1: contains an invisible character'],
  ['Password\n--------\nhunter2', 'file, line 2: expected one secret per line'],
  ['-----BEGIN PRIVATE KEY-----\nhunter2', 'file, line 1: expected one secret per line'],
])('rejects %j', (text, message) => {
  expect(() => parseSecretLines(text, 'file')).toThrow(message);
  expect(() => parseSecretLines(text, 'file')).not.toThrow('hunter2');
});
