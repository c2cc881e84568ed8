import {
  getKeyPlacement,
  parseClusterName,
  parseNodeAddress,
  UNTRACKED,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { type FaultRelay, RawClient, startFaultRelay, startRedis } from '@undermoon/testkit';
import { SLOT_COUNT } from '@undermoon/slots';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import type { ImportTarget } from '../src/import/import-target.ts';
import { parseImportSource, type ImportSource } from '../src/import/import-source.ts';
import type { SourceServer } from '../src/import/source-server.ts';
import { SourceWrites } from '../src/import/source-writes.ts';
import { waitUntilReplicated } from '../src/import/target-replicas.ts';
import { startSession } from './start-session.ts';

const MOVED = /^slots of cluster demo changed owner during the import/;

it('aborts the cut-over if the target slots changed owner', async () => {
  await using source = await startRedis();
  await using first = await startRedis();
  await using second = await startRedis();
  const client = new Redis({ host: source.host, port: source.port });
  const nodes = [masterAt(first.address)];
  let now = nodes;
  const session = await startSession(
    parseImportSource(`redis://${source.address}`),
    parseTarget(nodes, () => Promise.resolve(now)),
  );
  try {
    await client.set('key', 1);
    await session.ready();
    now = [masterAt(second.address)];
    await expect(session.follow(new AbortController().signal)).rejects.toThrow(MOVED);
    await expect(session.cutOver()).rejects.toThrow(MOVED);
    // The source still accepts writes.
    expect(await client.incr('key')).toBe(2);
    now = nodes;
    await session.cutOver();
    await expect(client.incr('key')).rejects.toThrow('NOREPLICAS');
  } finally {
    client.disconnect();
    await session.stop();
  }
});

it('finishes only when every replica that could be promoted has the data', async () => {
  const args = ['--repl-diskless-sync', 'no'];
  await using source = await startRedis();
  await using master = await startRedis({ args });
  await using replica = await startRedis({ args, replicaOf: master });
  await using detached = await startRedis();
  await using client = await RawClient.connect(source.address);
  await using reader = await RawClient.connect(replica.address);
  await client.command('SET', 'key', 'value');
  const withInSync = (...addresses: string[]): NodeMeta[] => {
    const inSync = addresses.map((address) => ({ node: parseNodeAddress(address)!, runId: null }));
    return [{ ...masterAt(master.address), sync: { ...UNTRACKED, isTracked: true, inSync } }];
  };
  let nodes = withInSync(replica.address, detached.address);
  let pollCount = 0;
  const target = parseTarget(nodes, () => {
    if (++pollCount === 10) nodes = withInSync(replica.address);
    return Promise.resolve(nodes);
  });
  const session = await startSession(parseImportSource(`redis://${source.address}`), target);
  onTestFinished(() => session.stop());
  await session.ready();
  await expect(waitUntilReplicated(target, new AbortController().signal, 0)).rejects.toThrow(
    `${detached.address}, so a failover could lose it`,
  );
  await session.cutOver();
  expect(pollCount).toBeGreaterThanOrEqual(10);
  expect(getReplyText(await reader.command('GET', 'key'))).toBe('value');
});

it('aborts the cut-over if the source fails over during the last step', async () => {
  await using first = await startRedis();
  await using target = await startRedis();
  await using client = await RawClient.connect(first.address);
  const nodes = [masterAt(target.address)];
  const [master] = await parseImportSource(`redis://${first.address}`).servers();
  const write = async (): Promise<string> => (await client.command('INCR', 'key')).type;
  const servers = async (): Promise<readonly SourceServer[]> => {
    const setting = await client.command('CONFIG', 'GET', 'min-replicas-to-write');
    const isRefusing = setting.type === 'array' && setting.items.map(getReplyText).includes('1000');
    return [isRefusing ? { ...master!, address: parseNodeAddress('10.0.0.2:6379')! } : master!];
  };
  const session = await startSession(
    { name: 'old', servers },
    parseTarget(nodes, () => Promise.resolve(nodes)),
  );
  try {
    await session.ready();
    await expect(session.cutOver()).rejects.toThrow('old changed its masters');
    expect(await write()).toBe('integer');
  } finally {
    await session.stop();
  }
});

it('includes writes that arrive after CLIENT PAUSE expired', async () => {
  await using source = await startRedis({ args: ['--min-replicas-max-lag', '0'] });
  await using target = await startRedis();
  const [client, copy] = [source, target].map(({ host, port }) => new Redis({ host, port }));
  const nodes = [masterAt(target.address)];
  let whileAsked = (): Promise<unknown> => Promise.resolve();
  const session = await startSession(
    parseImportSource(`redis://${source.address}`),
    parseTarget(nodes, () => whileAsked().then(() => nodes)),
  );
  try {
    await session.ready();
    whileAsked = async () => {
      await client!.call('CLIENT', 'UNPAUSE');
      return client!.incr('key').catch(() => 'refused');
    };
    await session.cutOver();
    expect(await client!.get('key')).not.toBe(null);
    expect(await copy!.get('key')).toBe(await client!.get('key'));
    await expect(client!.incr('key')).rejects.toThrow('NOREPLICAS');
  } finally {
    client!.disconnect();
    copy!.disconnect();
    await session.stop();
  }
});

it('reports a deferred value, and can finish after a timeout on it', async () => {
  await using source = await startRedis();
  await using target = await startRedis();
  await using client = await RawClient.connect(source.address);
  await using copy = await RawClient.connect(target.address);
  const getMember = (index: number): string => `${index}`.padStart(9, '0').padEnd(10_000);
  const members = Array.from({ length: 200 }, (_, index) => ['0', getMember(index)]);
  await client.command('ZADD', 'index', ...members.flat());
  const stop = new AbortController();
  const rotate = async (): Promise<void> => {
    for (let index = 0; !stop.signal.aborted; index++) {
      await client.command('ZADD', 'index', '0', getMember(members.length + index));
      await client.command('ZREMRANGEBYLEX', 'index', '-', `[${getMember(index)}`);
    }
  };
  const nodes = [masterAt(target.address)];
  const session = await startSession(
    parseImportSource(`redis://${source.address}`),
    parseTarget(nodes, () => Promise.resolve(nodes)),
  );
  const rotating = rotate();
  try {
    await session.ready();
    await expect.poll(() => session.progress[0]?.deferredValues, { timeout: 30_000 }).toBe(1);
    await expect(session.catchUp(200)).rejects.toMatchObject({ code: 'SOURCE_SLOW' });
    stop.abort();
    await rotating;
    await session.catchUp(30_000);
    const first = ['ZRANGE', 'index', '0', '0'];
    expect(await copy.command(...first)).toEqual(await client.command(...first));
  } finally {
    stop.abort();
    await rotating;
    await session.stop();
  }
}, 60_000);

it('restores the source settings on rollback', async () => {
  const settings = ['min-replicas-max-lag', '0', 'min-replicas-to-write', '2'];
  await using source = await startRedis();
  await using client = await RawClient.connect(source.address);
  await client.command('CONFIG', 'SET', ...settings);
  const address = parseNodeAddress(source.address)!;
  const writes = new SourceWrites({ address, credentials: null, tls: null, slots: [] });
  await writes.reject();
  await writes.reject();
  expect(await client.command('SET', 'key', '1')).toMatchObject({ type: 'error' });
  await writes.allow();
  await writes.close();
  const info = await Promise.all(
    [0, 2].map((at) => client.command('CONFIG', 'GET', settings[at]!)),
  );
  expect(info.flatMap((one) => (one.type === 'array' ? one.items.map(getReplyText) : []))).toEqual(
    settings,
  );
});

/**
 * Imports from a source behind a relay. `onRefusing` is called once, when a cut-over has made the source reject
 * writes.
 */
async function startCutOver(onRefusing: (relay: FaultRelay) => void) {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const relay = await startFaultRelay({ target: source });
  const client = new Redis({ host: source.host, port: source.port });
  const nodes = [masterAt(target.address)];
  let isCalled = false;
  const session = await startSession(
    parseImportSource(`redis://${relay.address}`),
    parseTarget(nodes, async () => {
      const [, wanted] = await client.config('GET', 'min-replicas-to-write');
      if (wanted === '0' || isCalled) return nodes;
      isCalled = true;
      onRefusing(relay);
      return [];
    }),
  );
  onTestFinished(async () => {
    client.disconnect();
    await session.stop();
    await Promise.all([relay.close(), source.stop(), target.stop()]);
  });
  await session.ready();
  const [interrupt, force] = [new AbortController(), new AbortController()];
  const cutOver = (warn: (text: string) => void): Promise<void> =>
    session.cutOver({ signal: interrupt.signal, forceSignal: force.signal, onWarning: warn });
  return { relay, client, target, cutOver, interrupt, insist: force };
}

const ADVICE = 'may reject all writes until you run "CONFIG SET min-replicas-to-write 0"';

it('rolls back a failed cut-over once the source is reachable again', async () => {
  const { relay, client, cutOver } = await startCutOver((link) => link.freeze());
  const warn = vi.fn<(text: string) => void>(() => relay.thaw());
  await expect(cutOver(warn)).rejects.toThrow(MOVED);
  expect(warn.mock.calls).toEqual([
    [expect.stringContaining(ADVICE)],
    ['the source accepts writes again'],
  ]);
  expect(await client.incr('key')).toBe(1);
});

it('prints manual instructions if the rollback fails', async () => {
  const { cutOver, insist: force } = await startCutOver((link) => link.freeze());
  await expect(cutOver(() => force.abort())).rejects.toThrow(ADVICE);
});

it('rolls back a cut-over that is aborted while waiting for the target', async () => {
  const { client, target, cutOver, interrupt } = await startCutOver(() => undefined);
  process.kill(target.pid, 'SIGSTOP');
  try {
    await client.incr('key');
    const over = cutOver(() => undefined).catch(String);
    await expect.poll(() => client.client('LIST')).toContain('cmd=client|pause');
    interrupt.abort();
    expect(await over).toContain('interrupted: do not switch clients');
    expect(await client.incr('key')).toBe(2);
  } finally {
    process.kill(target.pid, 'SIGCONT');
  }
});

it('prevents a timed-out CONFIG SET from taking effect after the rollback', async () => {
  await using source = await startRedis();
  await using client = await RawClient.connect(source.address);
  await using relay = await startFaultRelay({ target: source });
  const address = parseNodeAddress(relay.address)!;
  const writes = new SourceWrites({ address, credentials: null, tls: null, slots: [] });
  // Slow replies leave time to delay the third command, which is the CONFIG SET.
  relay.delay(100, ['down']);
  const refusing = writes.reject().catch(String);
  const calls = async (): Promise<unknown> =>
    getReplyText(await client.command('INFO', 'commandstats'));
  await expect.poll(calls, { interval: 5 }).toContain('client|id');
  relay.delay(4000, ['up']);
  expect(await refusing).toContain('did not reply');
  relay.delay(0);
  expect(await writes.allow()).toBeNull();
  await writes.close();
  await expect.poll(() => relay.connectionCount).toBe(0);
  expect(await client.command('SET', 'key', '1')).toMatchObject({ value: 'OK' });
});

function parseTarget(nodes: readonly NodeMeta[], masters: ImportTarget['masters']): ImportTarget {
  return {
    name: parseClusterName('demo')!,
    placement: getKeyPlacement({}),
    nodes,
    access: { credentials: null, tls: null },
    masters,
  };
}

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

it.each([
  ['info', 'INFO server'],
  ['config|set', 'CONFIG SET min-replicas-to-write'],
  ['client|id', 'CLIENT ID'],
])('an import names the command when the source denies %s', async (rule, command) => {
  await using source = await startRedis();
  await using target = await startRedis();
  await using client = await RawClient.connect(source.address);
  await client.command('ACL', 'SETUSER', 'mover', 'on', '>pw', '~*', '&*', '+@all', `-${rule}`);
  const message = expect.stringMatching(`^${command}.* failed on .*NOPERM`) as string;
  const restricted = parseImportSource(`redis://mover:pw@${source.address}`);
  await expect(importAll(restricted, target.address)).rejects.toMatchObject({
    code: 'IMPORT',
    message,
  });
  expect(getReplyText(await client.command('SET', 'key', '1'))).toBe('OK');
});

it('an import waits for a source that replies BUSY', async () => {
  await using source = await startRedis({ args: ['--busy-reply-threshold', '1'] });
  await using target = await startRedis();
  await using client = await RawClient.connect(source.address);
  await using runner = await RawClient.connect(source.address);
  await using reader = await RawClient.connect(target.address);
  await client.command('SET', 'key', 'value');
  const script = runner.command('EVAL', 'while true do end', '0');
  await expect.poll(async () => (await client.command('PING')).type).toBe('error');
  const busy = parseImportSource(`redis://${source.address}`);
  const servers = async (): Promise<readonly SourceServer[]> => {
    try {
      return await busy.servers();
    } finally {
      await client.command('SCRIPT', 'KILL');
    }
  };
  await importAll({ ...busy, servers }, target.address);
  await script;
  expect(getReplyText(await reader.command('GET', 'key'))).toBe('value');
});

async function importAll(source: ImportSource, targetAddress: string): Promise<void> {
  const nodes = [masterAt(targetAddress)];
  const session = await startSession(
    source,
    parseTarget(nodes, () => Promise.resolve(nodes)),
  );
  try {
    await session.ready();
    await session.cutOver();
  } finally {
    await session.stop();
  }
}
