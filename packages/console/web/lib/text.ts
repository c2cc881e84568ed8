/** One command with plain arguments and placeholders. A name in it cannot add another. */
const COMMAND =
  /^(undermoon|redis-cli|valkey-cli|kubectl|sysctl|ulimit)( (<[a-z-]+>|[\w@.,:%=/[\]'-]+))+$/;

export interface TextPart {
  readonly kind: 'text' | 'code' | 'command';
  readonly text: string;
}

/**
 * Splits a message of the broker at its double quotes, which enclose names and shell commands. Only a fix has commands:
 * other messages quote values that users choose, which must not look like advice.
 */
export function splitQuoted(message: string, isFix: boolean): TextPart[] {
  // A final period would be left alone on a line below a long command.
  return message
    .replace(/"\.$/, '"')
    .split(/"([^"]+)"/)
    .map((text, index): TextPart => {
      if (index % 2 === 0) return { kind: 'text', text };
      return { kind: isFix && COMMAND.test(text) ? 'command' : 'code', text };
    })
    .filter(({ text }) => text !== '');
}

/** Checks whether every word of a search occurs in one of the fields, ignoring case. */
export function matchesSearch(search: string, fields: readonly (string | null)[]): boolean {
  const text = fields.join(' ').toLowerCase();
  return search
    .toLowerCase()
    .split(' ')
    .every((word) => text.includes(word));
}
