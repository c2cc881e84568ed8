import { invalidLine, invalidOption } from './invalid-option.ts';

/** The limit on a file or stream of secrets. */
export const SECRETS_BYTES_MAX: number = 64 * 1024;

/** `buildSecretReader` of the operator has the same rules. */
const COMMENT = /^(?:#+|;+|\/\/)(?:\s|$)/;

/** Lines that are more likely a mistake than a secret. Accepting one would let anybody who guesses it log in. */
const MISTAKES: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/(?!\t)[\p{Cc}\p{Cf}]/u, 'contains an invisible character; type the secret again'],
  [/\s#\s/, 'a comment must be on a line of its own'],
  [/^(?:-{3,}$|-----BEGIN )/, 'expected one secret per line, not a table or a PEM file'],
];

/**
 * Parses one secret per line. Ignores white space around it, empty lines, and comments such as `# text`.
 * @param name The file, for errors.
 * @throws Error INVALID_OPTION if there is no secret, or a line is ambiguous. The message quotes none of the text.
 */
export function parseSecretLines(text: string, name: string): string[] {
  const lines = text
    .split('\n')
    .map((line, index) => ({ value: line.trim(), number: index + 1 }))
    .filter(({ value }) => value !== '' && !COMMENT.test(value));
  if (lines.length === 0) {
    const state = text.trim() === '' ? 'is empty' : 'has only comments';
    throw invalidOption(`${name} ${state}; expected one secret per line`);
  }
  return lines.map(({ value, number }) => {
    const mistake = MISTAKES.find(([pattern]) => pattern.test(value));
    if (mistake !== undefined) throw invalidLine(name, number, mistake[1]);
    if (value.startsWith('#') && lines.length > 1) {
      const reason = String.raw`may be a comment or a secret. Start a comment with "# ", and a secret with "\#"`;
      throw invalidLine(name, number, reason);
    }
    return value.replace(/^\\#/, '#');
  });
}
