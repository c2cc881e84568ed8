/**
 * Joins replies of the same form: each integer becomes the smallest of those in its place. If one of them is an
 * error, that is the result. Replies come without the last line end.
 */
export function minimumOf(replies: readonly string[]): string {
  const [first = ''] = replies;
  const error = replies.find((reply) => reply.startsWith('-'));
  if (error !== undefined) return error;
  const columns = replies.map((reply) =>
    [...reply.matchAll(/^:(-?\d+)/gm)].map(([, n]) => Number(n)),
  );
  let place = -1;
  return first.replaceAll(/^:-?\d+/gm, () => {
    place++;
    return `:${Math.min(...columns.map((numbers) => numbers[place] ?? 0))}`;
  });
}
