import { parseClusterName, parseNodeAddress, type NodeMeta } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { SLOT_COUNT } from '@undermoon/slots';
import { Redis } from 'ioredis';
import { expect, it } from 'vitest';

import { ImportCopies } from '../src/import/import-copies.ts';
import { parseImportSource } from '../src/import/import-source.ts';
import { SourceWrites } from '../src/import/source-writes.ts';

const MOVED = /^slots of cluster demo move or have moved to other servers/;

it('clients are not sent to a cluster whose slots went to other servers meanwhile', async () => {
  await using source = await startRedis();
  await using first = await startRedis();
  await using second = await startRedis();
  const client = new Redis({ host: source.host, port: source.port });
  const nodes = [masterAt(first.address)];
  let now = nodes;
  const copies = await ImportCopies.start(parseImportSource(`redis://${source.address}`), {
    name: parseClusterName('demo')!,
    nodes,
    credentials: null,
    masters: () => Promise.resolve(now),
  });
  try {
    await client.set('key', 1);
    await copies.ready();
    now = [masterAt(second.address)];
    await expect(copies.follow(new AbortController().signal)).rejects.toThrow(MOVED);
    await expect(copies.cutOver()).rejects.toThrow(MOVED);
    // The source goes on.
    expect(await client.incr('key')).toBe(2);
    now = nodes;
    await copies.cutOver();
    await expect(client.incr('key')).rejects.toThrow('NOREPLICAS');
  } finally {
    client.disconnect();
    await copies.stop();
  }
});

it('a cut-over has the writes that came after its hold had ended by itself', async () => {
  await using source = await startRedis({ args: ['--min-replicas-max-lag', '0'] });
  await using target = await startRedis();
  const [client, copy] = [source, target].map(({ host, port }) => new Redis({ host, port }));
  const nodes = [masterAt(target.address)];
  let whileAsked = (): Promise<unknown> => Promise.resolve();
  const copies = await ImportCopies.start(parseImportSource(`redis://${source.address}`), {
    name: parseClusterName('demo')!,
    nodes,
    credentials: null,
    masters: () => whileAsked().then(() => nodes),
  });
  try {
    await copies.ready();
    whileAsked = async () => {
      await client!.call('CLIENT', 'UNPAUSE');
      return client!.incr('key').catch(() => 'refused');
    };
    await copies.cutOver();
    expect(await client!.get('key')).not.toBe(null);
    expect(await copy!.get('key')).toBe(await client!.get('key'));
    await expect(client!.incr('key')).rejects.toThrow('NOREPLICAS');
  } finally {
    client!.disconnect();
    copy!.disconnect();
    await copies.stop();
  }
});

it('a cut-over that is taken back leaves the settings of the source as they were', async () => {
  const settings = ['min-replicas-max-lag', '0', 'min-replicas-to-write', '2'];
  await using source = await startRedis();
  await using client = await RawClient.connect(source.address);
  await client.command('CONFIG', 'SET', ...settings);
  const address = parseNodeAddress(source.address)!;
  const writes = new SourceWrites({ address, credentials: null, tls: null, slots: [] });
  await writes.refuse();
  await writes.refuse();
  expect(await client.command('SET', 'key', '1')).toMatchObject({ type: 'error' });
  await writes.allow();
  await writes.close();
  const info = await Promise.all(
    [0, 2].map((at) => client.command('CONFIG', 'GET', settings[at]!)),
  );
  expect(info.flatMap((one) => (one.type === 'array' ? one.items.map(textOf) : []))).toEqual(
    settings,
  );
});

function masterAt(server: string): NodeMeta {
  const address = parseNodeAddress(server)!;
  return {
    address,
    proxyAddress: address,
    slots: [{ ranges: [[0, SLOT_COUNT - 1]], tag: { kind: 'none' } }],
    role: 'master',
    peers: [],
  };
}
