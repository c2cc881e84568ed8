import { createInitialState, findViolation, type Model, visitSuccessors } from './shard-model.ts';

export interface Exploration {
  readonly states: number;
  /** A shortest path to a violation, or `null` if there is none. */
  readonly counterexample: string | null;
}

/** Visits every reachable state of the model in breadth-first order. */
export function explore(model: Model): Exploration {
  // Maps each state to the one from which it was first reached. The loop also visits the entries that it adds.
  const parents = new Map<string, string | null>([
    [createInitialState(model).toString('latin1'), null],
  ]);
  for (const key of parents.keys()) {
    const state = Buffer.from(key, 'latin1');
    const violation = findViolation(state, model);
    if (violation !== null)
      return {
        states: parents.size,
        counterexample: `${violation}: ${formatPath(key, parents, model)}`,
      };
    visitSuccessors(state, model, (next) => {
      const nextKey = next.toString('latin1');
      if (!parents.has(nextKey)) parents.set(nextKey, key);
    });
  }
  return { states: parents.size, counterexample: null };
}

function formatPath(
  key: string,
  parents: ReadonlyMap<string, string | null>,
  model: Model,
): string {
  const parent = parents.get(key) ?? null;
  if (parent === null) return 'A is the master';
  let step = '';
  visitSuccessors(Buffer.from(parent, 'latin1'), model, (next, name, server) => {
    if (next.toString('latin1') === key) step ||= `${'ABC'[server]} ${name}`;
  });
  return `${formatPath(parent, parents, model)} > ${step}`;
}
