/**
 * Gives as many requests as possible an item of their own, by maximum bipartite matching along augmenting paths.
 * @returns The items that were assigned. Every request has one if there are as many as requests.
 */
export function findMatching<Request, Item>(
  requests: readonly Request[],
  items: readonly Item[],
  fits: (request: Request, item: Item) => boolean,
): Item[] {
  const owners = new Map<Item, readonly Item[]>();
  const assign = (candidates: readonly Item[], visited: Set<Item>): boolean => {
    const item =
      candidates.find((each) => !owners.has(each)) ??
      candidates.find(
        (each) => !visited.has(each) && assign(owners.get(each) ?? [], visited.add(each)),
      );
    if (item !== undefined) owners.set(item, candidates);
    return item !== undefined;
  };
  for (const request of requests) {
    // With as many candidates as there are requests, a request gets one whatever the others take.
    const candidates: Item[] = [];
    for (const item of items)
      if (fits(request, item) && candidates.push(item) === requests.length) break;
    assign(candidates, new Set());
  }
  return [...owners.keys()];
}
