/** Matches a quoted string, which it captures, or a run of whitespace and comments. */
const STRING_OR_GAP = /('(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")|(?:\s|--.*)+/g;
/** Pairs of characters that would become one token without a space between them. */
const NEEDS_SPACE = /\w\w|[\d.]\.|--/;

/**
 * Joins Lua code into one line, without comments and optional spaces. In front of a script, it then does not shift the
 * line numbers in errors, and adds fewer bytes to each EVAL. This is for the proxy's own code: it does not support long
 * strings and block comments.
 */
export function joinLua(code: string): string {
  return code.replace(STRING_OR_GAP, (token, quoted: string | undefined, at: number) => {
    const neighbours = code.charAt(at - 1) + code.charAt(at + token.length);
    return quoted ?? (NEEDS_SPACE.test(neighbours) ? ' ' : '');
  });
}
