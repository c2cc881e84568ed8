// Each shard chooses one of its servers, such as its master. The choices are optimally balanced over the hosts if no
// chain of changes leads from a host to a less loaded one (Harvey et al., "Semi-matchings for bipartite graphs and
// load balancing").

import { getOrCreate } from '@undermoon/runtime';
import { findBest, type Host, type Server } from './server-pool.ts';

/** One server to be chosen among several. */
export interface Choice {
  readonly options: readonly Server[];
  /** The option that is only changed if no other change has the same effect. */
  readonly current: Server | null;
  chosen: Server;
}

interface Bin {
  readonly size: number;
  readonly choices: Set<Choice>;
  count: number;
}

/** The last change of a chain, which moves a choice into `bin`. */
interface Chain {
  readonly bin: Bin;
  readonly change: { readonly choice: Choice; readonly to: Server; readonly after: Chain } | null;
}

/**
 * Changes the choices until they are balanced relative to the sizes of the hosts.
 * @param getCount Returns the load of a host before any change, including the choices on it.
 */
export function balanceChoices(choices: readonly Choice[], getCount: (host: Host) => number): void {
  const bins = new Map<Host, Bin>();
  const getBin = ({ host }: Server): Bin =>
    getOrCreate(bins, host, () => ({ size: host.size, choices: new Set(), count: getCount(host) }));
  for (const choice of choices) {
    for (const option of choice.options) getBin(option);
    getBin(choice.chosen).choices.add(choice);
  }
  const open = new Set(bins.values());
  for (;;) {
    const fullest = findBest(open, (left, right) => getShare(right, 0) - getShare(left, 0));
    const emptiest = findBest(open, (left, right) => getShare(left, 1) - getShare(right, 1));
    if (!fullest || !emptiest || getShare(emptiest, 1) >= getShare(fullest, 0)) return;
    const chains = listChains(fullest, getShare(emptiest, 1), open, getBin);
    const best = findBest(chains, (left, right) => getShare(left.bin, 1) - getShare(right.bin, 1));
    if (best !== undefined && getShare(best.bin, 1) < getShare(fullest, 0)) applyChain(best);
    else for (const { bin } of chains) open.delete(bin);
  }
}

/** Lists the cheapest chain to each bin, cheapest first (0-1 BFS). Stops at a bin with the share `lowest`. */
function listChains(
  start: Bin,
  lowest: number,
  open: ReadonlySet<Bin>,
  getBin: (server: Server) => Bin,
): Chain[] {
  const reached = new Map<Bin, Chain>();
  let level: Chain[] = [{ bin: start, change: null }];
  while (level.length > 0) {
    const next: Chain[] = [];
    for (const chain of level) {
      if (reached.has(chain.bin)) continue;
      reached.set(chain.bin, chain);
      if (getShare(chain.bin, 1) <= lowest) return [...reached.values()];
      for (const choice of chain.bin.choices) {
        const queue = choice.chosen === choice.current ? next : level;
        const bins = choice.options.map((to) => ({ to, bin: getBin(to) }));
        for (const { to, bin } of bins.filter((each) => open.has(each.bin))) {
          queue.push({ bin, change: { choice, to, after: chain } });
        }
      }
    }
    level = next;
  }
  return [...reached.values()];
}

function applyChain(last: Chain): void {
  for (let { bin, change } = last; change !== null; { bin, change } = change.after) {
    const source = change.after.bin;
    source.choices.delete(change.choice);
    source.count--;
    bin.choices.add(change.choice);
    bin.count++;
    change.choice.chosen = change.to;
  }
}

function getShare(bin: Bin, extra: number): number {
  return (bin.count + extra) / bin.size;
}
