/**
 * Iterates over the members that a set has now, and skips those that are deleted before their turn. Use it for loops
 * that call listeners: a plain loop also visits members that are added meanwhile, so it may never end.
 */
export function* iterateSnapshot<T>(members: ReadonlySet<T>): Generator<T, void> {
  for (const member of Array.from(members)) if (members.has(member)) yield member;
}
