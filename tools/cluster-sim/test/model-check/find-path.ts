/** Visits the states of a small model in breadth-first order. Returns a shortest path to a violation, or `null`. */
export function findPath<State extends object>(
  initial: State,
  listSteps: (state: State) => Iterable<readonly [string, Partial<State>]>,
  isViolation: (state: State) => boolean,
): string | null {
  // The loop also visits the entries that it adds.
  const reached = new Map([[JSON.stringify(initial), { state: initial, path: 'start' }]]);
  for (const { state, path } of reached.values()) {
    if (isViolation(state)) return path;
    for (const [name, change] of listSteps(state)) {
      const next = { ...state, ...change };
      const key = JSON.stringify(next);
      if (!reached.has(key)) reached.set(key, { state: next, path: `${path} > ${name}` });
    }
  }
  return null;
}
