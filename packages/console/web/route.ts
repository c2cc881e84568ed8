import { signal } from '@preact/signals';

import { signIn } from './api.ts';

/** The location, from a hash such as `#/traffic/demo`. */
export const route = signal(readRoute());

addEventListener('hashchange', () => (route.value = readRoute()));

export function linkTo(view: string, cluster?: string): string {
  return cluster === undefined ? `#/${view}` : `#/${view}/${cluster}`;
}

function readRoute(): { view: string | undefined; cluster: string | undefined } {
  // A link may carry a token, which must not stay in the address bar.
  const token = new URLSearchParams(location.hash.slice(1)).get('token');
  if (token !== null) {
    signIn(token);
    history.replaceState(null, '', '#/');
  }
  const [, view, cluster] = location.hash.split('/');
  return { view, cluster };
}
