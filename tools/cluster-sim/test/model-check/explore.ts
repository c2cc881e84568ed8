import {
  type Bounds,
  createInitialState,
  findViolation,
  listSuccessors,
  type Safeguard,
  type State,
} from './shard-model.ts';

export interface Exploration {
  readonly states: number;
  /** A shortest path to a violation, or `null` if there is none. */
  readonly counterexample: string | null;
}

interface Path {
  readonly state: State;
  readonly step: string;
  readonly previous: Path | null;
}

/** Visits every reachable state of the model in breadth-first order, optionally without one of its rules. */
export function explore(bounds: Bounds, without: Safeguard | null = null): Exploration {
  const toKey = createKeyFunction();
  const initial = createInitialState();
  const seen = new Set([toKey(initial)]);
  let level: Path[] = [{ state: initial, step: 'A is the master', previous: null }];
  while (level.length > 0) {
    const nextLevel: Path[] = [];
    for (const previous of level) {
      for (const [step, state] of listSuccessors(previous.state, bounds, without)) {
        const key = toKey(state);
        if (seen.has(key)) continue;
        seen.add(key);
        const path = { state, step, previous };
        const violation = findViolation(state, without);
        if (violation !== null)
          return { states: seen.size, counterexample: `${violation}: ${formatPath(path)}` };
        nextLevel.push(path);
      }
    }
    level = nextLevel;
  }
  return { states: seen.size, counterexample: null };
}

/** Numbers the distinct parts of states, because millions of complete JSON texts would not fit in memory. */
function createKeyFunction(): (state: State) => string {
  const numbers = new Map<string, number>();
  const toNumber = (text: string): number => {
    if (!numbers.has(text)) numbers.set(text, numbers.size);
    return numbers.get(text) ?? 0;
  };
  // Records and requests are immutable and shared between states.
  const cache = new WeakMap<object, number>();
  const toCachedNumber = (message: object | null): number => {
    if (message === null) return -1;
    if (!cache.has(message)) cache.set(message, toNumber(JSON.stringify(message)));
    return cache.get(message) ?? 0;
  };
  return ({ hosts, record, staleRecords, requests, promotions }) => {
    const hostNumbers = hosts.map((host) =>
      toNumber(Object.values({ ...host, record: toCachedNumber(host.record) }).join()),
    );
    return [
      promotions,
      ...hostNumbers,
      ...[record, ...staleRecords, ...requests].map(toCachedNumber),
    ].join();
  };
}

function formatPath({ step, previous }: Path): string {
  return previous === null ? step : `${formatPath(previous)} > ${step}`;
}
