import { scaleCluster } from '@undermoon/admin';
import type { SlowLog } from '@undermoon/console/api-types';
import { encodeCommand, getReplyText } from '@undermoon/resp';
import { RawClient, until } from '@undermoon/testkit';
import { expect } from 'vitest';
import { queryNode, queryText } from '../../src/query-node.ts';
import { connectAs, repeat, send, startBackgroundClients } from './clients.ts';
import type { Incident } from './incident.ts';
import { extractCommand } from './on-call.ts';
import { CLIENTS_MAX, CLUSTER, KEY, WAIT } from './site.ts';

/** It counts instead of watching the clock, which Valkey freezes during a script. */
const SLOW_SCRIPT = 'local report = 0 for i = 1, tonumber(ARGV[1]) do report = i end';
const SLOW_SCRIPT_MS = 350;

/** Incidents that clients cause. */
export const CLIENT_INCIDENTS: readonly Incident[] = [
  {
    name: 'noperm',
    title: 'two thirds of the commands fail with NOPERM',
    async run({ site, onCall }) {
      await using client = await connectAs(site, 'checkout', '~*', '+get');
      const sendBatch = () =>
        Promise.all([
          client.command('GET', KEY),
          client.command('SET', KEY, '1'),
          client.command('EXPIRE', KEY, '600'),
        ]);
      await using _load = repeat(20, sendBatch);
      const problem = await onCall.findRecorded('ERROR_RATE_HIGH', CLUSTER);
      expect(problem.message).toMatch(/^6\d% .*NOPERM.*checkout.*shard 1/);
      expect((await site.runCli(['status'], 'on-call')).stdout).toContain('many commands fail');
      await onCall.capture('Traffic');
      await onCall.runFix(problem, 'undermoon user set', 'admin');
      expect((await sendBatch()).map(({ type }) => type)).not.toContain('error');
      await onCall.expectResolved();
    },
  },
  {
    name: 'slow-script',
    title: 'a restricted user keeps sending a slow script',
    async run({ site, onCall }) {
      await using client = await connectAs(site, 'nightly', `~${KEY}*`, '+@all');
      const info = getReplyText(await client.command('CLIENT', 'INFO')) ?? '';
      const address = / addr=(\S+)/.exec(info)![1]!;
      let iterations = 5e6;
      await using _load = repeat(50, async () => {
        const startedAt = performance.now();
        await client.command('EVAL', SLOW_SCRIPT, '1', KEY, `${iterations}`);
        iterations *= Math.min(3, SLOW_SCRIPT_MS / (performance.now() - startedAt));
      });
      const problem = await onCall.findRecorded('LATENCY_HIGH', CLUSTER);
      expect(problem.message).toMatch(/nightly.*shard 1/);
      const log = await onCall.runFix(problem, 'undermoon slowlog', 'on-call');
      const line = log.split('\n').find((each) => each.includes('EVAL'));
      for (const text of [address, 'nightly', KEY]) expect(line).toContain(text);
      const { entries } = await onCall.view<SlowLog>(`clusters/${CLUSTER}/slowlog`);
      expect(entries).toContainEqual(expect.objectContaining({ client: address, user: 'nightly' }));
      await onCall.capture('Slow log');
      expect(problem.fix).toContain('stop the client');
    },
  },
  {
    name: 'endless-script',
    title: 'a script never ends',
    async run({ site, onCall, host, master }) {
      await using client = await RawClient.connect(host.proxy.address);
      await client.send(encodeCommand(['EVAL', 'while true do end', '1', KEY]));
      const get = () => queryNode(host.proxy.address, 'GET', KEY);
      await expect.poll(get).toMatchObject({ value: expect.stringMatching(/^BUSY/) as string });
      const { fix } = await onCall.findRecorded('SERVER_BUSY', master.address);
      expect(await site.runCli(['status'], 'on-call')).toMatchObject({ code: 3 });
      const proxy = /to proxy ([\d.]+:\d+)/.exec(fix)![1]!;
      expect(await queryText(proxy, ...extractCommand(fix, 'SCRIPT'))).toBe('OK');
    },
  },
  {
    name: 'full-proxy',
    title: 'idle clients fill clients_max and the other host dies, which heals itself',
    async run({ site, onCall, host, partner }) {
      const connect = () => RawClient.connect(partner.proxy.address);
      await using client = await connect();
      const idle = await Promise.all(Array.from({ length: CLIENTS_MAX }, connect));
      try {
        await expect(queryText(partner.proxy.address, 'PING')).rejects.toThrow(
          /max number|closed|ECONNRESET|EPIPE/,
        );
        await host.kill();
        const isServed = async () => (await client.command('SET', KEY, '1')).type !== 'error';
        await until('the full proxy serves the shard', isServed, WAIT);
        await onCall.findEvent('failover');
        const { fix } = await onCall.findRecorded('PROXY_FAILED', host.proxy.address);
        expect(fix).toMatch(/^Start the proxy and its Redis servers/);
        await host.start();
      } finally {
        await Promise.all(idle.map((each) => each.close()));
      }
      expect(await send(site, 'GET', KEY)).toBe('1');
    },
  },
  {
    name: 'scale-out',
    title: 'short-lived clients send BLPOP during scaling, which is no incident',
    async run({ site, onCall }) {
      await using _clients = startBackgroundClients(site);
      for (const shards of [4, 2]) await scaleCluster({ ...site.admin, cluster: CLUSTER, shards });
      await onCall.findEvent('migration-started');
      await onCall.findEvent('migration-finished');
      const events = await onCall.listEvents();
      expect(events.filter(({ severity }) => severity === 'critical')).toEqual([]);
    },
  },
];
