import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';

import type { Session } from '../../src/api-types.ts';
import { signOut } from '../api.ts';
import { linkTo, route } from '../route.ts';
import { theme, toggleTheme } from '../theme.ts';
import { IconButton, Loading, Notice } from './basics.tsx';

/** The whole page until the server has responded. */
export function Connecting({ error }: { error: string | null }) {
  return (
    <main class="centered">
      <h1 class="visually-hidden">undermoon</h1>
      {error === null ? <Loading /> : <Notice tone="critical">{error} Retrying…</Notice>}
    </main>
  );
}

/** The navigation, with the status as children. It also names the browser tab. */
export function Header(props: {
  titles: Readonly<Record<string, string>>;
  view: string;
  isAuthenticated: boolean;
  user?: Session;
  onSkip: () => void;
  children: ComponentChildren;
}) {
  const { titles, view, isAuthenticated, user } = props;
  const isDark = theme.value === 'dark';
  useEffect(() => {
    document.title = `${titles[view]} · undermoon`;
    // On a narrow screen, the links can overflow. `scrollIntoView` would also move the start of the tab order.
    const link = document.querySelector<HTMLElement>('[aria-current]');
    link?.parentElement?.scrollTo(link.offsetLeft - innerWidth / 3, 0);
    scrollTo(0, 0);
  }, [view]);
  return (
    <header class="top">
      <button type="button" class="button skip" onClick={props.onSkip}>
        Skip to content
      </button>
      <span class="brand">
        <img src="icon.svg" alt="" width="24" height="24" />
        undermoon
      </span>
      <nav aria-label="Views">
        {Object.entries(titles).map(([name, title]) => (
          <a
            key={name}
            href={linkTo(name, route.value.cluster)}
            aria-current={name === view ? 'page' : undefined}
          >
            {title}
          </a>
        ))}
      </nav>
      <div class="row">
        <span role="status">{props.children}</span>
        {isAuthenticated && user && (
          <span class="user muted">
            {user.actor} <span class="tag">{user.role}</span>
          </span>
        )}
        <IconButton
          icon={isDark ? 'sun' : 'moon'}
          label={isDark ? 'Use light theme' : 'Use dark theme'}
          onClick={toggleTheme}
        />
        {isAuthenticated && <IconButton icon="exit" label="Sign out" onClick={() => signOut()} />}
      </div>
    </header>
  );
}
