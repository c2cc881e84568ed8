/**
 * Merges replies of the same shape by taking the minimum of the integers at each position. If any reply is an
 * error, returns that error. The replies have no trailing CRLF.
 */
export function mergeByMinimum(replies: readonly string[]): string {
  const [first = ''] = replies;
  const error = replies.find((reply) => reply.startsWith('-'));
  if (error !== undefined) return error;
  const columns = replies.map((reply) =>
    [...reply.matchAll(/^:(-?\d+)/gm)].map(([, n]) => Number(n)),
  );
  let position = -1;
  return first.replaceAll(/^:-?\d+/gm, () => {
    position++;
    return `:${Math.min(...columns.map((numbers) => numbers[position] ?? 0))}`;
  });
}
