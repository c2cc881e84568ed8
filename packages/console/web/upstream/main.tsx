// The page of a proxy in upstream mode.
import { nameSome } from '@undermoon/runtime';
import { render } from 'preact';
import { useRef } from 'preact/hooks';

import type { UpstreamView } from '../../src/api-types.ts';
import { loginPrompt, serverName, usePoll } from '../api.ts';
import { Badge, Command, Notice } from '../components/basics.tsx';
import { Connecting, Header } from '../components/shell.tsx';
import { route } from '../route.ts';
import { LoginView } from '../views/login.tsx';
import { HotKeysView, SlowLogView, TrafficView } from './views.tsx';

const TITLES = { traffic: 'Traffic', keys: 'Hot keys', slowlog: 'Slow log' };

function App() {
  if (loginPrompt.value === null) return <Shell />;
  return <LoginView error={loginPrompt.value} hint="Use the proxy’s console token." />;
}

function Shell() {
  const { data, error } = usePoll('GET api/upstream');
  const main = useRef<HTMLElement>(null);
  if (data === null) return <Connecting error={error} />;
  const view = Object.keys(TITLES).find((name) => name === route.value.view) ?? 'traffic';
  const status = data.servers.every(({ isUp }) => isUp) ? (
    <Badge tone="ok">Connected</Badge>
  ) : (
    <Badge tone="critical">Upstream down</Badge>
  );
  return (
    <>
      <Header
        titles={TITLES}
        view={view}
        isAuthenticated={data.isAuthenticated}
        onSkip={() => main.current?.focus()}
      >
        {error === null ? status : <Badge tone="neutral">Not live</Badge>}
      </Header>
      <main ref={main} tabIndex={-1} class={error === null ? 'page' : 'page stale'}>
        {error === null ? (
          <Advice {...data} />
        ) : (
          <Notice tone="critical">
            Disconnected. {error} This data is out of date. Reconnecting…
          </Notice>
        )}
        {view === 'traffic' && <TrafficView {...data} />}
        {view === 'keys' && <HotKeysView />}
        {view === 'slowlog' && <SlowLogView />}
      </main>
    </>
  );
}

function Advice({ servers, hasTraffic, url }: UpstreamView) {
  const down = servers.filter(({ isUp }) => !isUp).map(({ address }) => address);
  if (down.length > 0) {
    return (
      <Notice tone="critical">
        The proxy cannot reach {nameSome(down)}, so commands for the keys there fail, and the slow
        log is incomplete. Check that Redis is running and accepts the proxy’s login. The proxy
        reconnects automatically.
      </Notice>
    );
  }
  if (hasTraffic) return null;
  return (
    <Notice tone="info">
      No commands have passed through the proxy yet. Point your application at <code>{url}</code>,
      or try <Command text={`redis-cli -u ${url} -r 1000 -i 0.01 GET hello`} />
    </Notice>
  );
}

serverName.value = 'proxy';
render(<App />, document.body.appendChild(document.createElement('div')));
