/**
 * Lists the first few distinct names and counts the rest: `a and b`, or `a, b, c and 2 more`.
 * @param namedMax How many to name.
 * @param total How many there are, if `names` holds only the first ones.
 */
export function nameSome(names: Iterable<string | number>, namedMax = 3, total?: number): string {
  const distinct = [...new Set(names)];
  const parts = distinct.slice(0, namedMax);
  const rest = (total ?? distinct.length) - parts.length;
  if (rest > 0) parts.push(`${rest} more`);
  const last = parts.pop() ?? '';
  return parts.length === 0 ? `${last}` : `${parts.join(', ')} and ${last}`;
}
