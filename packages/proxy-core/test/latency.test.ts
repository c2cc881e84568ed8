// The LATENCY commands, compared with Redis.
import { performance } from 'node:perf_hooks';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { buildSlowScript, getEngineKind, RawClient } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { startStandalonePair } from './standalone-fixture.ts';
import { startReferencePair, recordTranscript } from './reference.ts';

const ALL_TIMED = { slowerThanUs: 1_000_000_000, sampleRate: 1 };
const THRESHOLD_MS = 100;
// Leaves a wide margin on both sides, because a loaded machine stalls occasionally.
const FAR_THRESHOLD_MS = 300;
const SLOW_SCRIPT = buildSlowScript(500);

/** Returns the entries of LATENCY LATEST, keyed by event. */
async function fetchLatest(client: RawClient): Promise<ReadonlyMap<string, readonly RespValue[]>> {
  const reply = await client.command('LATENCY', 'LATEST');
  const entries = reply.type === 'array' ? reply.items : [];
  return new Map(
    entries.map((entry) => {
      const items = entry.type === 'array' ? entry.items : [];
      return [String(items[0] === undefined ? '' : getReplyText(items[0])), items];
    }),
  );
}

/** Pauses a server for one second, so that commands sent soon afterwards are slow. */
async function pause(server: RawClient): Promise<void> {
  await server.command('CLIENT', 'PAUSE', '1000', 'ALL');
}

/** Blocks the event loop, and with it the proxy of this process. */
function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

test.each(['2', '3'])('gives the same replies and errors as Redis in RESP%s', async (protocol) => {
  const twins = await startReferencePair({ slowLog: ALL_TIMED });
  const [proxied, direct] = await twins.connect();
  await Promise.all([proxied.command('HELLO', protocol), direct.command('HELLO', protocol)]);
  const lines = [
    'LATENCY LATEST',
    'LATENCY LATEST x',
    'LATENCY HISTORY command',
    'LATENCY HISTORY',
    'LATENCY RESET',
    'LATENCY RESET command nothing',
    'LATENCY',
    'LATENCY X',
    'CONFIG GET latency-monitor-threshold',
    'CONFIG SET latency-monitor-threshold -',
    `CONFIG SET latency-monitor-threshold ${FAR_THRESHOLD_MS}`,
    'CONFIG GET latency-monitor-threshold',
  ];
  expect(await recordTranscript(proxied, lines)).toEqual(await recordTranscript(direct, lines));

  await using server = await RawClient.connect(twins.fixture.redis[0]!.address);
  await pause(server);
  await Promise.all([proxied.command('GET', 'a'), direct.command('EVAL', SLOW_SCRIPT, '0')]);
  const [here, there] = [await fetchLatest(proxied), await fetchLatest(direct)];
  const kinds = (items: readonly RespValue[] = []): readonly string[] =>
    items.map(({ type }) => type);
  // Valkey appends the sum and the count of all samples.
  const end = getEngineKind() === 'valkey' ? -2 : undefined;
  expect(kinds(here.get('command'))).toEqual(kinds(there.get('command')).slice(0, end));
  const describeShapes = async (client: RawClient): Promise<readonly string[]> => {
    const texts = await recordTranscript(client, ['LATENCY HISTORY command']);
    return texts.map((text) => text.replaceAll(/\d+/g, '#'));
  };
  expect(await describeShapes(proxied)).toEqual(await describeShapes(direct));
  const resets = ['LATENCY RESET command command nothing', 'LATENCY HISTORY command'];
  expect(await recordTranscript(proxied, resets)).toEqual(await recordTranscript(direct, resets));
  await Promise.all([proxied.close(), direct.close()]);
  await twins.stop();
});

test('records nothing while the latency monitor is off', async () => {
  const fixture = await startFixture([ALL_SLOTS], { slowLog: ALL_TIMED });
  await using client = await fixture.connect();
  await using server = await RawClient.connect(fixture.redis[0]!.address);
  await server.command('CLIENT', 'PAUSE', '50', 'ALL');
  await client.command('GET', 'a');
  expect((await fetchLatest(client)).size).toBe(0);
  await fixture.stop();
});

test.each([1, 2])('applies CONFIG SET and LATENCY RESET to all %i event loops', async (threads) => {
  const fixture = await startFixture([ALL_SLOTS], { threads, slowLog: ALL_TIMED });
  const clients = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  const [caller, ...others] = clients;
  await caller!.command('CONFIG', 'SET', 'latency-monitor-threshold', `${THRESHOLD_MS}`);
  await using server = await RawClient.connect(fixture.redis[0]!.address);
  for (const client of others) {
    await caller!.command('LATENCY', 'RESET');
    await client.command('GET', 'a');
    await pause(server);
    await client.command('GET', 'a');
    const [, , latest, worst] = (await fetchLatest(caller!)).get('command') ?? [];
    expect(Number(latest?.type === 'integer' ? latest.value : 0)).toBeGreaterThanOrEqual(100);
    expect(worst).toEqual(latest);
  }
  expect(
    await recordTranscript(caller!, ['LATENCY RESET command', 'LATENCY HISTORY command']),
  ).toEqual(['LATENCY RESET command -> :1\r\n', 'LATENCY HISTORY command -> *0\r\n']);
  await Promise.all(clients.map((client) => client.close()));
  await fixture.stop();
});

test('records a blocked event loop and a slow backend handshake', async () => {
  const fixture = await startFixture([ALL_SLOTS], { latencyMonitorThresholdMs: THRESHOLD_MS });
  await using client = await fixture.connect();
  block(250);
  await client.command('PING');
  block(250);
  await client.command('PING');
  expect([...(await fetchLatest(client)).keys()]).toContain('event-loop');
  await using server = await RawClient.connect(fixture.redis[0]!.address);
  await client.command('HELLO', '3');
  await client.command('LATENCY', 'RESET');
  await pause(server);
  await client.command('GET', 'a');
  expect([...(await fetchLatest(client)).keys()]).toContain('backend-connect');
  await fixture.stop();
});

test('records a slow metadata update', async () => {
  let readings = 0;
  // The clock jumps ahead on every reading.
  const clock = { ...systemClock, monotonicMs: () => performance.now() + readings++ };
  const fixture = await startFixture([ALL_SLOTS], { clock, latencyMonitorThresholdMs: 1 });
  await using client = await fixture.connect();
  expect([...(await fetchLatest(client)).keys()]).toContain('table-swap');
  await client.command('LATENCY', 'RESET');
  await setCluster(fixture.proxy, [[fixture.redis[0]!.address, ALL_SLOTS]], { epoch: 2 });
  expect([...(await fetchLatest(client)).keys()]).toContain('table-swap');
  await fixture.stop();
});

test('includes and resets the events that a server recorded', async () => {
  // Disable timing in the proxy itself.
  const fixture = await startFixture([ALL_SLOTS], { slowLog: { slowerThanUs: -1, sampleRate: 1 } });
  await using client = await fixture.connect();
  await client.command('CONFIG', 'SET', 'latency-monitor-threshold', `${FAR_THRESHOLD_MS}`);
  await client.command('EVAL', SLOW_SCRIPT, '0');
  expect([...(await fetchLatest(client)).keys()]).toContain('command');
  const lines = ['LATENCY HISTORY command', 'LATENCY RESET command', 'LATENCY HISTORY command'];
  const [before, ...after] = await recordTranscript(client, lines);
  expect(before).toMatch(/^LATENCY HISTORY command -> \*1\r\n\*2\r\n/);
  expect(after).toEqual(['LATENCY RESET command -> :1\r\n', 'LATENCY HISTORY command -> *0\r\n']);
  await fixture.stop();
});

/** Returns the call count and buckets of each command. */
function parseHistograms(reply: RespValue): Map<string, { calls: number; sums: number[] }> {
  if (reply.type !== 'map') throw new Error(JSON.stringify(reply));
  return new Map(
    reply.entries.map(([name, value]) => {
      const [calls, buckets] = value.type === 'map' ? value.entries.map(([, each]) => each) : [];
      const entries = buckets?.type === 'map' ? buckets.entries : [];
      const sums = entries.map(([, sum]) => Number(getReplyText(sum)));
      return [String(getReplyText(name)), { calls: Number(calls && getReplyText(calls)), sums }];
    }),
  );
}

test.each(['2', '3'])(
  'returns the histogram of a single server byte for byte in RESP%s',
  async (protocol) => {
    const fixture = await startFixture([ALL_SLOTS]);
    await using proxied = await fixture.connect();
    await using direct = await RawClient.connect(fixture.redis[0]!.address);
    for (const client of [proxied, direct]) await client.command('HELLO', protocol);
    await recordTranscript(proxied, ['SET a 1', 'GET a', 'GET a', 'MULTI', 'XLEN s', 'EXEC']);
    // Subcommands that the proxy never sends, so that their counts cannot change between the two transcripts.
    await recordTranscript(direct, ['XINFO HELP', 'XINFO HELP', 'XINFO STREAM s']);
    const lines = [
      'LATENCY HISTOGRAM set get nosuch xinfo',
      'LATENCY HISTOGRAM xinfo|help',
      'LATENCY HISTOGRAM GET get',
      'LATENCY HISTOGRAM nosuch',
    ];
    expect(await recordTranscript(proxied, lines)).toEqual(await recordTranscript(direct, lines));
    const whole = await proxied.command('LATENCY', 'HISTOGRAM');
    expect(whole.type).toBe(protocol === '2' ? 'array' : 'map');
    const queued = await recordTranscript(proxied, ['MULTI', 'LATENCY HISTOGRAM xlen', 'EXEC']);
    expect(queued.at(-1)).toContain('histogram_usec');
    await fixture.stop();
  },
);

test('sums the histograms of the local servers, or of all servers on the standalone port', async () => {
  const pair = await startStandalonePair();
  await using client = await pair.connect();
  await client.command('HELLO', '3');
  // These keys cover both servers.
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) await client.command('SET', key, '1');
  const here = parseHistograms(await client.command('LATENCY', 'HISTOGRAM', 'set'));
  expect(here.get('set')?.calls).toBe(6);
  expect(here.get('set')?.sums.at(-1)).toBe(6);
  expect(here.get('set')?.sums).toEqual(here.get('set')?.sums.toSorted((a, b) => a - b));
  await using own = await RawClient.connect(pair.proxies[0]!.address);
  await own.command('HELLO', '3');
  const part = parseHistograms(await own.command('LATENCY', 'HISTOGRAM', 'set')).get('set');
  expect(part?.calls).toBeGreaterThan(0);
  expect(part?.calls).toBeLessThan(6);
  const io = new Redis(Number(pair.proxies[0]!.standaloneAddress!.split(':')[1]));
  expect(JSON.stringify(await io.latency('HISTOGRAM', 'set'))).toMatch(/^\["set",\["calls",6,/);
  await io.quit();
  await pair.stop();
});
