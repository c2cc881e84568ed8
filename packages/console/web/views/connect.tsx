import { useSignal } from '@preact/signals';
import { nameSome } from '@undermoon/runtime';

import { usePoll } from '../api.ts';
import { Card, Command, Segmented } from '../components/basics.tsx';
import { Loaded, Message } from '../components/shared.tsx';
import { capitalize } from '../lib/format.ts';
import type { ClusterProps } from './cluster-page.tsx';

export function ConnectView({ cluster: { name } }: ClusterProps) {
  const details = usePoll('GET api/clusters/:name', { name });
  const library = useSignal('ioredis');
  return (
    <Card title="Ports and code" hint={name}>
      <Loaded from={details}>
        {({ endpoints, credentials, clientCode }) => (
          <>
            {credentials.map((text) => (
              <p key={text} class="muted">
                <Message text={text} />
              </p>
            ))}
            {endpoints.map(({ kind, purpose, addresses, url, command }) => (
              <div key={kind} class="endpoint">
                <div>
                  <p>
                    <strong>{capitalize(kind)} port</strong>{' '}
                    <span title={addresses.join(' ')}>{nameSome(addresses)}</span>
                  </p>
                  <p class="muted">{purpose}</p>
                </div>
                {url !== null && <Command text={url} label="URL" />}
                <Command text={command} />
              </div>
            ))}
            <div class="endpoint client-code">
              <Segmented
                label="Client library"
                options={Object.keys(clientCode)}
                value={library.value}
                onChange={(value) => (library.value = value)}
              />
              <Command text={clientCode[library.value]?.join('\n') ?? ''} label="code" />
            </div>
          </>
        )}
      </Loaded>
    </Card>
  );
}
