// A client's commands for one key run in the order in which it sent them, whichever of them are redirected.
import { stringKeySlot } from '@undermoon/slots';
import {
  freePort,
  type Interceptor,
  RawClient,
  startFaultRelay,
  startScriptedPeer,
  until,
} from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { MigrationFixture } from './migration/migration-fixture.ts';
import { high, low } from './moving-slots.ts';
import { createProxyServer } from './program-proxy.ts';
import { HALVES, replyToString, replyToStrings } from './standalone-fixture.ts';
import { useServers } from './use-servers.ts';

const servers = useServers(3);
const [key = '', neighbor = ''] = high;
const [localKey = ''] = low;
const POLLING = { timeoutMs: 30_000, intervalMs: 2 };
const SCRIPT = "return(redis.call('set',KEYS[1],ARGV[1]))";

/** Ways to write a value to `key`. Commands are separated by semicolons. */
const WRITES = {
  command: (value: string) => `SET ${key} ${value}`,
  script: (value: string) => `EVAL ${SCRIPT} 1 ${key} ${value}`,
  transaction: (value: string) => `MULTI;SET ${key} ${value};EXEC`,
  // A script has no probe for free memory, whose reply the frozen relay would hold back.
  'cross-shard transaction': (value: string) =>
    `MULTI;DEL ${localKey};EVAL ${SCRIPT} 1 ${key} ${value};EXEC`,
  split: (value: string) => `MSET ${localKey} ${value} ${key} ${value}`,
};

async function connect(address: string | null | undefined): Promise<RawClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  return client;
}

async function send(client: RawClient, commands: string): Promise<string[]> {
  const replies = commands.split(';').map((command) => client.command(...command.split(' ')));
  return (await Promise.all(replies)).map(replyToString);
}

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    backendConnNum: 1,
    backendConnNumLarge: 1,
    // A peer that has been silent for a third of this time gets no further commands.
    backendTimeoutMs: 180_000,
    ...options,
  });
  onTestFinished(() => proxy.destroy());
  await proxy.listen();
  return proxy;
}

/** Starts a relay that can tell whether the proxy behind it has replied to a request, even while it is frozen. */
async function startRelay(proxy: ProxyServer) {
  let answered = '';
  const intercept = (): Interceptor => {
    let requests = '';
    return (bytes, direction) => {
      if (direction === 'up') requests += bytes.toString();
      else [answered, requests] = [answered + requests, ''];
      return { bytes };
    };
  };
  const target = { port: Number(proxy.address.split(':')[1]) };
  const relay = await startFaultRelay({ target, isProxy: true, intercept });
  onTestFinished(() => relay.close());
  const untilReplied = (argument: string) =>
    until(`${argument} has a reply`, () => answered.includes(`\n${argument}\r`), POLLING);
  return { relay, untilReplied, countFences: () => answered.split('\nFENCE\r').length - 1 };
}

/** The sender routes the upper half to the receiver, through a relay. The receiver still routes it to the sender. */
async function startSwitchover(options: ProxyServerOptions = {}) {
  const [sender, receiver] = await Promise.all([startProxy(options), startProxy(options)]);
  const { relay, untilReplied, countFences } = await startRelay(receiver);
  const [own = '', remote = '', idle = ''] = servers.map(({ address }) => address);
  const probeRange = `${stringKeySlot(neighbor)}-${stringKeySlot(neighbor)}`;
  await setCluster(sender, [[own, HALVES[0]]], { peers: [[relay.address, HALVES[1]]] });
  await setCluster(receiver, [[idle, probeRange]], { peers: [[sender.address, ALL_SLOTS]] });
  const address = options.activeRedirection === true ? sender.address : sender.standaloneAddress;
  const [client, other] = [await connect(address), await connect(address)];
  // This completes the handshake between the proxies, and leaves the scripts known to both.
  await send(client, `GET ${neighbor};EVAL ${SCRIPT} 1 ${neighbor} x`);
  const bystander = await connect(address);
  return {
    relay,
    untilReplied,
    countFences,
    client,
    other,
    promoteReceiver: () =>
      setCluster(receiver, [[remote, HALVES[1]]], {
        peers: [[sender.address, HALVES[0]]],
        epoch: 2,
      }),
    promoteSender: () => setCluster(sender, [[own, ALL_SLOTS]], { epoch: 2 }),
    /** Makes the sender route the upper half to a server of its own that is down. */
    assignToStoppedServer: async () => {
      const stopped = [`127.0.0.1:${await freePort()}`, HALVES[1]] as const;
      await setCluster(sender, [[own, HALVES[0]], stopped], { epoch: 2 });
    },
    assignToReceiver: () =>
      setCluster(sender, [[own, HALVES[0]]], { peers: [[relay.address, HALVES[1]]], epoch: 3 }),
    /** Waits until the sender has read what other clients have sent so far, and has forwarded it if it may. */
    untilForwarded: async () => {
      for (let i = 0; i < 2; i++) await send(bystander, `GET ${localKey}`);
    },
  };
}

describe('a receiver that gains a slot between two commands', () => {
  test.each([
    ['command', 'command', {}],
    ['script', 'transaction', {}],
    ['transaction', 'split', {}],
    ['split', 'script', {}],
    ['cross-shard transaction', 'command', {}],
    ['command', 'cross-shard transaction', {}],
    ['cross-shard transaction', 'cross-shard transaction', {}],
    ['command', 'command', { activeRedirection: true }],
    ['command', 'command', { threads: 2 }],
  ] as const)('runs a %s before the %s behind it, %o', async (first, second, options) => {
    const { relay, untilReplied, client, promoteReceiver } = await startSwitchover(options);
    relay.freeze(['down']);
    // A split command of a client that has nothing else in flight would hold back the next one.
    const earlier = send(client, `GET ${neighbor};${WRITES[first]('first')}`);
    await untilReplied('first');
    await promoteReceiver();
    const later = send(client, WRITES[second]('second'));
    await untilReplied('second');
    relay.thaw();
    expect(String([await earlier, await later])).not.toMatch(
      /MOVED|TRYAGAIN|CLUSTERDOWN|ERR|ABORT/,
    );
    expect(await send(client, `GET ${key}`)).toEqual(['second']);
  });

  test('keeps the order if another client has caused a fence between them', async () => {
    const { relay, untilReplied, client, other, promoteReceiver, untilForwarded } =
      await startSwitchover();
    relay.freeze(['down']);
    const unrelated = send(other, `SET {${key}}other unrelated`);
    await untilReplied('unrelated');
    relay.freeze();
    const first = send(client, WRITES.command('first'));
    await untilForwarded();
    // The sender gets the redirect of the other client, but not that of the first write.
    relay.thaw();
    relay.freeze();
    await untilReplied('first');
    await promoteReceiver();
    const second = send(client, WRITES.command('second'));
    await untilForwarded();
    relay.thaw();
    await unrelated;
    expect([await first, await second]).toEqual([['OK'], ['OK']]);
    expect(await send(client, `GET ${key}`)).toEqual(['second']);
  });

  test('resends a long pipeline of commands and transactions in order', async () => {
    const { relay, untilReplied, client, promoteReceiver } = await startSwitchover();
    const list = `{${key}}list`;
    // All of it has to fit into the first pipeline window, which is smaller for transactions.
    const values = Array.from({ length: 120 }, (_, i) => `v${i}`);
    const commands = values.map((value, i) =>
      i === 0 || i === 6 ? `MULTI;RPUSH ${list} ${value};EXEC` : `RPUSH ${list} ${value}`,
    );
    relay.freeze(['down']);
    const earlier = send(client, commands.slice(0, 6).join(';'));
    await untilReplied('v5');
    await promoteReceiver();
    const later = send(client, commands.slice(6).join(';'));
    await untilReplied('v119');
    relay.thaw();
    await Promise.all([earlier, later]);
    expect(replyToStrings(await client.command('LRANGE', list, '0', '-1'))).toEqual(values);
  });
});

test.each([
  [key, neighbor],
  [neighbor, key],
])('a transaction for %s and %s that is redirected is overtaken on neither', async (...keys) => {
  // The receiver serves the neighbor from the start, and so could run the second write at once.
  const { relay, untilReplied, client, promoteReceiver } = await startSwitchover();
  relay.freeze(['down']);
  const writes = keys.map((name) => `SET ${name} first`).join(';');
  const replies = send(client, `MULTI;${writes};EXEC;GETSET ${neighbor} second`);
  await untilReplied('second');
  await promoteReceiver();
  relay.thaw();
  expect((await replies).at(-1)).toBe('first');
  expect(await send(client, `GET ${key};GET ${neighbor}`)).toEqual(['first', 'second']);
});

test('keeps the order if a slot handover ends between two commands', async () => {
  const fixture = await MigrationFixture.start(2);
  onTestFinished(() => fixture.stop());
  const [source, destination] = fixture.proxies;
  await fixture.sendMetadata([ALL_SLOTS, null]);
  const migration = { range: HALVES[1], from: 0, to: 1, epoch: 2 };
  await fixture.sendMetadata([HALVES[0], null], [migration], [1]);
  const sender = await startProxy();
  const { relay, untilReplied } = await startRelay(destination!);
  const peers = [[source!.address, HALVES[0]] as const, [relay.address, HALVES[1]] as const];
  await setCluster(sender, [], { peers });
  const client = await connect(sender.standaloneAddress);
  // The destination redirects this to the source, which has not started the migration yet.
  expect(await send(client, `RPUSH ${key} before`)).toEqual(['1']);
  relay.freeze(['down']);
  const first = send(client, `RPUSH ${key} first`);
  await untilReplied('first');
  await fixture.sendMetadata([HALVES[0], null], [migration], [0]);
  await until('the handover', async () => (await fixture.finished(1)).length > 0, POLLING);
  const second = send(client, `RPUSH ${key} second`);
  await untilReplied('second');
  relay.thaw();
  expect([await first, await second]).toEqual([['2'], ['3']]);
});

describe('a transaction that waits for a local server, and is resent to a receiver that is behind', () => {
  /** Returns the replies to `commands`, which must use `key`. */
  async function sendDuringFailover(commands: string): Promise<string[]> {
    const cluster = await startSwitchover();
    await cluster.assignToStoppedServer();
    const replies = commands.split(';').map((text) => cluster.client.command(...text.split(' ')));
    await cluster.untilForwarded();
    await cluster.assignToReceiver();
    await cluster.untilReplied(key);
    await cluster.promoteReceiver();
    return (await Promise.all(replies)).map((reply) =>
      reply.type === 'array' ? `[${String(replyToStrings(reply))}]` : replyToString(reply),
    );
  }

  test('keeps its place among the replies', async () => {
    const replies = await sendDuringFailover(`SET ${key} a;MULTI;GET ${neighbor};EXEC`);
    expect(replies).toEqual(['OK', 'OK', 'QUEUED', '[x]']);
  });

  test('is redirected in order', async () => {
    const commands = `SET ${key} a;MULTI;SET ${key} b GET;PING;EXEC;GET ${key}`;
    const replies = await sendDuringFailover(commands);
    expect(replies).toEqual(['OK', 'OK', 'QUEUED', 'QUEUED', '[a,PONG]', 'b']);
  });

  test.each([neighbor, localKey])(
    'is redirected in order with a second key, %s',
    async (second) => {
      const transaction = `MULTI;GETSET ${key} b;DEL {${second}}none;EXEC`;
      const replies = await sendDuringFailover(`SET ${key} a;${transaction};GET ${key}`);
      expect(replies).toEqual(['OK', 'OK', 'QUEUED', 'QUEUED', '[a,0]', 'b']);
    },
  );
});

test('sends a fence only after a redirect', async () => {
  const { untilReplied, countFences, client, promoteReceiver } = await startSwitchover();
  for (const code of ['CONFLICT', 'MISSING', 'CLUSTERDOWN'])
    await send(client, `EVAL return(redis.error_reply('${code}\\32x')) 1 ${neighbor}`);
  await send(client, `GET ${neighbor}`);
  expect(countFences()).toBe(0);
  const write = send(client, WRITES.command('new'));
  await untilReplied('new');
  await promoteReceiver();
  await write;
  expect(countFences()).toBeGreaterThan(0);
});

test('a sender that takes over all slots waits for its commands to the former owner', async () => {
  const { relay, untilReplied, client, promoteSender, untilForwarded } = await startSwitchover();
  relay.freeze(['down']);
  const first = send(client, WRITES.command('first'));
  await untilReplied('first');
  await promoteSender();
  const second = send(client, WRITES.command('second'));
  await untilForwarded();
  relay.thaw();
  expect([await first, await second]).toEqual([['OK'], ['OK']]);
  expect(await send(client, `GET ${key}`)).toEqual(['second']);
});

test.each([
  ['FLUSHALL', `EXISTS ${key}`, '0'],
  [`COPY ${key} ${localKey} REPLACE`, `GET ${localKey}`, 'new'],
  [`MSETNX ${key} other {${localKey}}unset other`, `GET {${localKey}}unset`, 'null'],
  [`EVAL return(redis.call('del',ARGV[1])) 0 ${key}`, `EXISTS ${key}`, '0'],
])('%s waits for a redirected write', async (command, query, expected) => {
  const { relay, untilReplied, client, promoteReceiver, untilForwarded } = await startSwitchover();
  relay.freeze(['down']);
  const write = send(client, WRITES.command('new'));
  await untilReplied('new');
  await promoteReceiver();
  const reply = send(client, command);
  await untilForwarded();
  relay.thaw();
  expect(await write).toEqual(['OK']);
  await reply;
  expect(String(await send(client, query))).toContain(expected);
});

describe('a backend without fences that gains a slot between two commands', () => {
  const slot = stringKeySlot(key);
  const OVERTAKEN: unknown = expect.stringMatching(/^TRYAGAIN the command was not executed/);

  /** Starts a peer that redirects the writes of 1 and 3 once, disconnects at that of "last", and knows no system users. */
  async function startBackend(code: string) {
    const rejected = new Set([`SET ${key} 1`, `SET ${key} 3`]);
    const peer = await startScriptedPeer({
      connections: Array.from({ length: 100 }, () => [{ expect: () => true, connection: 'end' }]),
      always: (request): string | null => {
        const text = request.join(' ');
        if (text === `SET ${key} last`) return null;
        if (text.startsWith('AUTH ')) return '-ERR no password is set\r\n';
        if (text === 'HELLO 2') return '*2\r\n+mode\r\n+cluster\r\n';
        if (text.startsWith('COMMAND GETKEYS ')) return '+keys\r\n';
        if (text === 'CLUSTER NODES')
          return `+a :${peer.port}@1 myself,master - 0 0 1 connected 0-16383\r\n`;
        return rejected.delete(text) ? `-${code} ${slot} 127.0.0.1:1\r\n` : '+OK\r\n';
      },
    });
    onTestFinished(() => peer.close());
    return peer;
  }

  async function connectThrough(kind: string, address: string): Promise<RawClient> {
    if (kind === 'undermoon 0.6') {
      const proxy = await startProxy();
      await setCluster(proxy, [], { peers: [[address, HALVES[1]]] });
      return connect(proxy.standaloneAddress);
    }
    const upstream = { cluster: [`redis://${address}`] };
    const proxy = createProxyServer({ address: '127.0.0.1:0', upstream });
    onTestFinished(() => proxy.destroy());
    await proxy.listen();
    return connect(proxy.address);
  }

  test.each([
    ['undermoon 0.6', 'MOVED', neighbor],
    ['Redis Cluster', 'MOVED', `{${key}}other`],
    ['Redis Cluster', 'ASK', `{${key}}other`],
  ])('fails only an overtaken command: %s, %s', async (kind, code, unrelated) => {
    const peer = await startBackend(code);
    const client = await connectThrough(kind, peer.address);
    // One write, so that the proxy has forwarded both commands before the first reply.
    const pipeline = async (text: string): Promise<string[]> => {
      const replies = client.replies(2);
      await client.send(Buffer.from(text));
      return (await replies).map(replyToString);
    };
    expect(await pipeline(`SET ${key} 1\r\nSET ${key} 2\r\n`)).toEqual([OVERTAKEN, 'OK']);
    expect(await pipeline(`SET ${key} 3\r\nSET ${unrelated} 4\r\n`)).toEqual(['OK', 'OK']);
    const values = peer.requests.filter(([name]) => name === 'SET').map((args) => args[2]);
    expect(values).toEqual(['1', '2', '3', '4', '3']);
    expect(peer.requests).not.toContainEqual(['UMCTL', 'FENCE']);
  });

  test('keeps the reply to a forwarded COMMAND query behind that of a redirected command', async () => {
    const peer = await startBackend('MOVED');
    const client = await connectThrough('Redis Cluster', peer.address);
    const replies = client.replies(2);
    await client.send(Buffer.from(`SET ${key} 1\r\nCOMMAND GETKEYS module.get ${key}\r\n`));
    expect((await replies).map(replyToString)).toEqual(['OK', 'keys']);
  });

  test.each(['undermoon 0.6', 'Redis Cluster'])(
    'does not retry a redirected command if a later one may have run: %s',
    async (kind) => {
      const peer = await startBackend('MOVED');
      const client = await connectThrough(kind, peer.address);
      const replies = client.replies(2);
      await client.send(Buffer.from(`SET ${key} 1\r\nSET ${key} last\r\n`));
      expect((await replies).map(({ type }) => type)).toEqual(['error', 'error']);
      const values = peer.requests.filter(([name]) => name === 'SET').map((args) => args[2]);
      expect(values).toEqual(['1', 'last']);
    },
  );
});
