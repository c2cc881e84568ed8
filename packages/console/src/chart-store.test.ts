import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import type { ProxyStatus } from '@undermoon/admin';

import { expect, it, onTestFinished } from 'vitest';

import { createSample, toClusterSample } from '../test/samples.ts';
import { ChartStore } from './chart-store.ts';
import { ClusterHistory } from './history.ts';

interface Holder extends Pick<ProxyStatus, 'address'> {
  charts: string;
  /** It then applies writes, but replies to nothing. */
  isStalled: boolean;
}

/** Starts a server that handles UMCTL CHARTS as a proxy does. */
async function startHolder(charts: string): Promise<Holder> {
  const server = createServer((socket) => {
    let request = '';
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      request += bytes.toString();
      const match = /^\*(?:2|3).*CHARTS\r\n(?:\$\d+\r\n(.*)\r\n)?$/s.exec(request);
      if (match === null || request.startsWith('*3') !== (match[1] !== undefined)) return;
      holder.charts = match[1] ?? holder.charts;
      const reply = match[1] ? '+OK' : `$${holder.charts.length}\r\n${holder.charts}`;
      if (!holder.isStalled) socket.write(`${reply}\r\n`);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}` as Holder['address'];
  const holder = { address, charts, isStalled: false };
  return holder;
}

function createHistory(time: number): ClusterHistory {
  const history = new ClusterHistory();
  history.record(time, toClusterSample([createSample(time)]), []);
  return history;
}

function readSaved({ charts }: Holder): readonly (number | null)[] {
  const history = new ClusterHistory();
  history.restore([charts]);
  return history.read('5m').total.memoryBytes;
}

it.each(['time out', 'are missing from the members'])(
  'keeps the saved charts if both proxies with a copy %s while another replies',
  async (fault) => {
    const saved = createHistory(1000).save();
    const holders = [await startHolder(saved), await startHolder(saved)];
    const other = await startHolder('');
    const store = new ChartStore({ credentials: null, tls: null });
    const history = createHistory(9000);
    const sync = async (members: readonly Holder[]): Promise<unknown> => {
      await store.sync(history, members, 0);
      return [...holders, other].map(readSaved);
    };

    for (const holder of holders) holder.isStalled = true;
    const members = fault === 'time out' ? [...holders, other] : [other];
    await expect.poll(() => sync(members)).toEqual([[1000], [1000], [9000]]);

    for (const holder of holders) holder.isStalled = false;
    await expect
      .poll(() => sync([...holders, other]))
      .toEqual([[1000, 9000], [1000, 9000], expect.anything()]);
  },
);
