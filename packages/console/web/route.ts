import { signal } from '@preact/signals';

import type { HistoryRange } from '../src/api-types.ts';

/** The period of the charts, which is kept from one view to the next. */
export const chartRange = signal<HistoryRange>('5m');

/** The location, from a hash such as `#/traffic/demo`. */
export const route = signal(readRoute());

addEventListener('hashchange', () => (route.value = readRoute()));

export function linkTo(view: string, cluster?: string): string {
  return cluster ? `#/${view}/${cluster}` : `#/${view}`;
}

function readRoute() {
  const [, view, cluster] = location.hash.split('/');
  return { view, cluster: cluster || undefined };
}
