// Sends every command of the table between two counters, while one of two shards is up, refuses connections or is silent.
// Each command must get exactly one reply, in order, and run at most once.
import { COMMAND_NAMES } from '@undermoon/commands';
import { encodeCommand, getReplyText, type RespValue } from '@undermoon/resp';
import { RawClient, type RedisServer, within } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { expandArguments, fetchCommandDocs } from './command-forms.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { HALVES } from './standalone-fixture.ts';
import { useProxy, useRedis } from './upstream/helpers.ts';

/** CI covers the state in which a send fails synchronously. With a silent shard, every command waits for timeouts. */
const STATES =
  process.env['UNDERMOON_TEST_TIERS']?.includes('full') === true
    ? ['refusing']
    : ['up', 'refusing', 'silent'];
const CHECK_MS = 120_000;
/** Hash tags of the shard that stays up, and of the one that fails. */
const [HEALTHY, FAULTY] = ['{b}', '{a}'];
const INCREMENT = "return redis.call('INCR', KEYS[1])";
const LIBRARY = `#!lua name=test\nredis.register_function('increment', function(KEYS) ${INCREMENT} end)`;

/** These end the connection, or turn it into a stream of data. */
const WITHOUT_SINGLE_REPLY = new Set(['quit', 'monitor', 'sync']);
/** The command that returns the connection to its normal mode. */
const UNDO: Readonly<Record<string, string>> = {
  multi: 'DISCARD',
  psubscribe: 'PUNSUBSCRIBE',
  select: 'SELECT 0',
  ssubscribe: 'SUNSUBSCRIBE',
  subscribe: 'UNSUBSCRIBE',
  watch: 'UNWATCH',
};
/** Arguments that let scripts run, and that keep a command from disturbing the others. */
const ARGUMENTS: Readonly<Record<string, (key: string) => string[]>> = {
  'client|kill': () => ['127.0.0.1:1'],
  'client|pause': () => ['1'],
  'command|docs': () => ['get'],
  'command|info': () => ['get'],
  eval: (key) => [INCREMENT, '1', key],
  evalsha: (key) => ['f'.repeat(40), '1', key],
  fcall: (key) => ['increment', '1', key],
  fcall_ro: (key) => ['increment', '1', key],
  // It would block a server for seconds.
  pfselftest: () => ['invalid'],
  // A message for one of the subscribers would look like a second reply.
  psubscribe: () => ['unused'],
  ssubscribe: (key) => [key],
  subscribe: () => ['unused'],
  wait: () => ['0', '1'],
};

const OPTIONS: ProxyServerOptions = {
  ...RELAXED_TIMEOUTS,
  failureTimeoutMs: 0,
  loginDelayMs: 0,
};
/** Only for a silent shard, because SAVE on a busy disk can exceed them. */
const SHORT_TIMEOUTS = { backendTimeoutMs: 300, backendConnectTimeoutMs: 1000 };
/** A subscriber is disconnected if a backend confirms it only after the brief wait, as it can under this load. */
const PATIENT = { internalLimits: { briefWaitMs: 30_000 } };
const MEMBER = { standaloneAddress: '127.0.0.1:0', replicaAddress: '127.0.0.1:0' };

type Shards = readonly [healthy: RedisServer, faulty: RedisServer];

/** Starts the proxies for one kind of port, and returns its address. */
const PORTS: Readonly<
  Record<string, (shards: Shards, options: ProxyServerOptions) => Promise<string | null>>
> = {
  cluster: async (shards, options) => (await useMember(shards, options)).address,
  standalone: async (shards, options) => (await useMember(shards, options)).standaloneAddress,
  control: async (shards, options) => (await useMember(shards, options)).controlAddress,
  replica: async (shards, options) => (await useMember(shards, options)).replicaAddress,
  'forwarding standalone': async ([healthy, faulty], options) => {
    const [near, far] = await Promise.all([
      useProxy({ ...options, ...MEMBER }),
      useProxy({ ...options, ...MEMBER }),
    ]);
    await setCluster(near, [[healthy.address, HALVES[0]]], { peers: [[far.address, HALVES[1]]] });
    await setCluster(far, [[faulty.address, HALVES[1]]], { peers: [[near.address, HALVES[0]]] });
    return near.standaloneAddress;
  },
  upstream: async (shards, options) => {
    const upstream = shards.map(({ address }) => `redis://${address}`);
    return (await useProxy({ ...options, upstream })).address;
  },
};

async function useMember(
  [healthy, faulty]: Shards,
  options: ProxyServerOptions,
): Promise<ProxyServer> {
  const proxy = await useProxy({ ...options, ...MEMBER });
  await setCluster(proxy, [
    [healthy.address, HALVES[0]],
    [faulty.address, HALVES[1]],
  ]);
  return proxy;
}

async function connect(address: string, port: string): Promise<RawClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  if (port === 'control') await client.command('AUTH', 'undermoon-peer', '');
  if (port === 'replica') await client.command('READONLY');
  return client;
}

/** Sends a pipeline with an ECHO after each command, and checks that there is exactly one reply between two echoes. */
async function sendNumbered(client: RawClient, commands: string[][]): Promise<RespValue[]> {
  const pipeline = commands.flatMap((args, i) => {
    const undo = UNDO[args[0] ?? ''];
    return [args, ...(undo === undefined ? [] : [undo.split(' ')]), ['ECHO', `after ${i}`]];
  });
  await client.send(Buffer.concat(pipeline.map((args) => encodeCommand(args))));
  const replies = await client.replies(pipeline.length);
  const echoes = pipeline.map((args, i) =>
    args[0] === 'ECHO' ? ['ECHO', getReplyText(replies[i])] : args,
  );
  expect(echoes).toEqual(pipeline);
  return replies.filter((_, i) => pipeline[i]?.[0] === 'INCR');
}

/** Returns the commands that a server has run since MONITOR, without those of scripts. */
async function readMonitor(monitor: RawClient, server: RedisServer): Promise<string[]> {
  await using direct = await RawClient.connect(server.address);
  await direct.command('ECHO', 'end');
  const lines: string[] = [];
  while (lines.at(-1) !== 'ECHO end') {
    const line = getReplyText(await monitor.reply()) ?? '';
    if (!line.includes(' lua] ')) lines.push(line.replace(/^.*?\] /, '').replaceAll('"', ''));
  }
  return lines;
}

describe.each(Object.entries(PORTS))('the %s port', (port, start) => {
  test.each(STATES)(
    'answers each command once with a shard %s',
    { timeout: 2 * CHECK_MS },
    async (state) => {
      const shards = await Promise.all([useRedis(), useRedis()]);
      const [healthy, faulty] = shards;
      const docs = await fetchCommandDocs(healthy);
      const address =
        (await start(shards, { ...OPTIONS, ...(state === 'silent' ? SHORT_TIMEOUTS : PATIENT) })) ??
        '';
      for (const server of shards) {
        await using direct = await RawClient.connect(server.address);
        await direct.command('FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
      }
      await using monitor = await RawClient.connect(healthy.address);
      await monitor.command('MONITOR');
      if (state !== 'up') await faulty.kill(state === 'silent' ? 'SIGSTOP' : 'SIGKILL');

      // Every use of a command has a key of its own, so a server must never see the same arguments twice.
      const sent = new Set<string>();
      let keyCount = 0;
      const build = (name: string, tag: string): string[] => {
        const key = `${tag}${keyCount++}`;
        const args = ARGUMENTS[name]?.(key) ?? expandArguments(docs(name), key)[0] ?? [];
        const command = [...name.split('|'), ...args];
        if (args.includes(key)) sent.add(command.join(' '));
        return command;
      };
      const check = async (client: RawClient, name: string): Promise<void> => {
        const count = ['INCR', `${HEALTHY}${name}`];
        // CLIENT SETNAME waits for the earlier replies. So the rest of its pipeline is dispatched from the client's own
        // buffer, and the other pipeline straight from the socket.
        const wait = [count, ['CLIENT', 'SETNAME', 'test']];
        const counts: RespValue[] = [];
        for (const before of [wait, []]) {
          const commands = [count, build(name, FAULTY), count, build(name, HEALTHY), count];
          counts.push(...(await sendNumbered(client, [...before, ...commands])));
        }
        expect(getReplyText(await client.command('PING', 'last')), name).toBe('last');
        if (name.includes('flush')) return;
        expect(counts, name).toEqual(counts.map((_, i) => ({ type: 'integer', value: i + 1 })));
      };
      const names = COMMAND_NAMES.filter((name) => !WITHOUT_SINGLE_REPLY.has(name));
      // Flushes would reset the counters and functions of the other commands.
      for (const isFlush of [false, true]) {
        const clients = new Map<RawClient, string>();
        for (const name of names.filter((each) => each.includes('flush') === isFlush))
          clients.set(await connect(address, port), name);
        await Promise.all(
          [...clients].map(([client, name]) =>
            within(name, check(client, name), CHECK_MS).catch((cause: unknown) => {
              throw new Error(`${name} has failed`, { cause });
            }),
          ),
        );
      }

      const executed = (await readMonitor(monitor, healthy)).filter((line) => sent.has(line));
      expect(executed.filter((line, i) => executed.indexOf(line) !== i)).toEqual([]);
      expect(executed.length).toBeGreaterThan(300);
    },
  );
});
