/**
 * Returns the prefix rule that would put these keys in one slot, or `null` if there is none. It ends with a separator,
 * and before what looks like an ID. `lua/wrapper/describe-stop.ts` has the same rule.
 */
export function suggestPrefix(keys: readonly string[]): string | null {
  let shared = keys[0]?.slice(0, 64) ?? '';
  for (const key of keys) {
    // A hash tag wins over any rule.
    if (/^[^{]*\{[^}]+\}/.test(key)) return null;
    while (!key.startsWith(shared)) shared = shared.slice(0, -1);
  }
  return /^[:._/-]?[a-z\d]+(?:[:._/-][a-z:._/-]*)?[:._/-]/i.exec(shared)?.[0] ?? null;
}
