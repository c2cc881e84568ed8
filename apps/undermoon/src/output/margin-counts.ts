import type { Margin } from '@undermoon/admin';

import { formatAmount } from './units.ts';

/**
 * Counts the working components of each kind. A spare is a whole proxy in no cluster.
 * @param freeServerCount The free servers on the proxies of clusters, which repairs use too.
 */
export function formatComponents(
  components: readonly Pick<Margin['components'][number], 'kind' | 'up' | 'total'>[],
  freeServerCount: number,
): string {
  return components
    .filter(({ kind, total }) => kind !== 'replica' || total > 0)
    .map(({ kind, up, total }) =>
      kind === 'spare' && total === 0 && freeServerCount > 0
        ? `${formatAmount(freeServerCount, 'free server')} but no spare proxy`
        : `${kind === 'etcd' ? kind : `${kind}s`} ${up}/${total}`,
    )
    .join(', ');
}
