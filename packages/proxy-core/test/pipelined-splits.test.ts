// Split commands and transactions that are in flight together with a client's other commands.
import { chooseSeed, RawClient, type SeededRandom, seededRandom } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { keysIn, Shards, type SlotAssignment, TextClient, TWO_EACH } from './shards.ts';
import { useServers } from './use-servers.ts';

const SEED = chooseSeed(process.env['PROXY_SEED']);
const POLL = { interval: 5 };
const KEYS = TWO_EACH.flatMap(([range]) => keysIn(range, 2));
/** Two slots of each range. Clients connect to the first proxy. */
const [a, a2, b, b2, c, c2, d, d2] = KEYS;
const ONE_PEER_SHARD: readonly SlotAssignment[] = [...assign(0, 1), ['8192-16383', 1, 2]];
const redis = useServers(4);
let shards: Shards;
let client: TextClient;

/** A command and its expected reply. */
type Step = readonly [command: string, reply: string];

beforeEach(async () => {
  shards = await Shards.startProxies(redis, {});
  client = await shards.connect();
});

afterEach(async () => {
  await shards.closeClients();
  for (const proxy of shards.proxies) proxy.destroy();
  for (const [index, server] of redis.entries()) {
    await (server.isRunning ? server.kill('SIGCONT') : server.restart());
    await queryServer(index, 'CONFIG RESETSTAT');
  }
});

/** Assigns the four ranges to these servers. The first proxy has servers 0 and 1. */
function assign(...servers: number[]): SlotAssignment[] {
  return servers.map((server, i) => [TWO_EACH[i]![0], server >> 1, server]);
}

/** Also connects to every backend, since another proxy gets several slots at once only after the login. */
async function route(owners: readonly SlotAssignment[]): Promise<void> {
  await shards.sendMetadata(owners);
  await client.query(...KEYS.map((key) => `TYPE ${key}`));
}

async function expectPipeline(...steps: Step[]): Promise<void> {
  const replies = await client.query(...steps.map(([command]) => command));
  expect(steps.map(([command], i) => [command, replies[i]])).toEqual(steps);
}

function createTransaction(...steps: Step[]): Step[] {
  const queued = steps.map(([command]): Step => [command, 'QUEUED']);
  return [['MULTI', 'OK'], ...queued, ['EXEC', `[${steps.map(([, reply]) => reply).join(' ')}]`]];
}

async function queryServer(index: number, command: string): Promise<string> {
  await using direct = await RawClient.connect(redis[index]!.address);
  return (await new TextClient(direct).query(command)).join();
}

function countCalls(name: string, servers = [0, 1, 2, 3]): Promise<number[]> {
  const pattern = new RegExp(`cmdstat_${name}:calls=(\\d+)`);
  return Promise.all(
    servers.map(async (i) =>
      Number(pattern.exec(await queryServer(i, 'INFO commandstats'))?.[1] ?? 0),
    ),
  );
}

/** The proxies share this event loop, so a new client is served after the input that is already waiting. */
async function untilInputIsRead(): Promise<void> {
  for (const index of [0, 1]) await (await shards.connect(index)).query('PING');
}

/** Returns once the proxy has seen its connections close, so that later commands wait instead of being lost. */
async function killServer(index: number): Promise<void> {
  await redis[index]!.kill('SIGKILL');
  await untilInputIsRead();
}

test.each([
  ['a local server', 0, a],
  ["another proxy's server", 2, c],
])('sends later commands and earlier replies while %s is stalled', async (_, server, key) => {
  await route(TWO_EACH);
  await redis[server]!.kill('SIGSTOP');
  const first = expectPipeline([`INCR ${b}`, '1'], [`MGET ${d} ${b}`, '[(nil) 1]']);
  const rest = expectPipeline(
    [`MSET ${key} 5 ${b} 6`, 'OK'],
    ...createTransaction([`INCR ${key}`, '6']),
    [`INCR ${b}`, '7'],
    [`MGET ${b} ${d} ${key}`, '[7 (nil) 6]'],
    ['PING', 'PONG'],
    [`INCR ${b}`, '8'],
  );
  await first;
  await expect.poll(() => queryServer(1, `GET ${b}`), POLL).toBe('8');
  await redis[server]!.kill('SIGCONT');
  await rest;
});

test('limits the split commands in flight, whose replies wait for a stalled server', async () => {
  await route(TWO_EACH);
  await redis[0]!.kill('SIGSTOP');
  const done = expectPipeline(
    ...Array.from({ length: 300 }, (): Step => [`MGET ${a} ${b}`, '[(nil) (nil)]']),
  );
  await expect.poll(() => countCalls('mget', [1]), POLL).toEqual([9]);
  await redis[0]!.kill('SIGCONT');
  await done;
});

test('runs a script in database 1 that is redirected to a local server', async () => {
  const script = "EVAL return(redis.call('incr',KEYS[1])) 1";
  await route(assign(2, 2, 2, 3));
  await expectPipeline(['SELECT 1', 'OK']);
  await shards.sendMetadata(assign(0, 0, 0, 1), { to: [1] });
  const replies = client.query(`${script} counter`);
  await untilInputIsRead();
  await shards.sendMetadata(assign(0, 0, 0, 1), { to: [0] });
  expect(await replies).toEqual(['1']);
});

test('sends one MGET per server for a client that does not pipeline', async () => {
  await route(TWO_EACH);
  const keys = [d, a, c, b, a2, d2, b2, c2];
  await expectPipeline([`MSET ${keys.map((key, i) => `${key} ${i}`).join(' ')}`, 'OK']);
  await expectPipeline([`MGET ${keys.join(' ')}`, '[0 1 2 3 4 5 6 7]']);
  expect(await countCalls('mget')).toEqual([1, 1, 1, 1]);
  const clusterClient = await shards.connectToCluster(1);
  expect((await clusterClient.query(`MGET ${c} ${c2}`))[0]).toMatch(/^CROSSSLOT /);
});

// Each command needs new proxies: after one rejection, the sender uses one part per slot.
test.each(
  [
    { name: 'mset', args: `${d} 4 ${a} 5 ${c} 6`, reply: 'OK', values: ['4', '6'] },
    { name: 'del', args: `${d} ${a} ${c} ${d}`, reply: '3', values: ['(nil)', '(nil)'] },
    { name: 'mget', args: `${d} ${a} ${c} ${d}`, reply: '[1 2 3 1]', values: ['1', '3'] },
  ].flatMap((command) => [
    { ...command, server: 1, state: 'has lost a slot' },
    { ...command, server: 3, state: 'has the slots on two servers' },
  ]),
)('runs $name once if the other proxy $state', async ({ name, args, reply, values, server }) => {
  await route(ONE_PEER_SHARD);
  const owners = assign(0, 1, 2, server);
  await shards.sendMetadata(owners, { to: [1] });
  await queryServer(server, `SET ${d} 1`);
  await client.query(`SET ${a} 2`, `SET ${c} 3`);
  const peer = await shards.connectToCluster(1);
  const countErrors = async (): Promise<number> =>
    Number(/internal_error_replies:(\d+)/.exec((await peer.query('INFO stats')).join())?.[1]);
  const errorsBefore = await countErrors();
  const done = expectPipeline(
    [`${name} ${args}`, reply],
    [`GET ${c}`, values[1]!],
    [`GET ${d}`, values[0]!],
    [`SET ${c} 7`, 'OK'],
  );
  await expect.poll(countErrors, POLL).toBeGreaterThan(errorsBefore);
  await shards.sendMetadata(owners, { to: [0] });
  await done;
  expect(await countCalls(name, [0, 2, server])).toEqual([1, 1, 1]);
});

test.each([
  ['standalone', 1],
  ['standalone', 3],
  ['cluster', 1],
  ['cluster', 3],
])('divides a waiting part on the %s port between servers %i and 2', async (port, server) => {
  const config: [string, string][] = port === 'cluster' ? [['split_commands', 'true']] : [];
  await shards.sendMetadata(assign(0, 0, 1, 2), { config });
  if (port === 'cluster') client = await shards.connectToCluster();
  await killServer(0);
  const done = expectPipeline(
    [`MSET ${a} 1 ${b} 2 ${c} 3 ${a2} 4 ${a} 5`, 'OK'],
    [`MGET ${a} ${b} ${c} ${a2} ${a}`, '[5 2 3 4 5]'],
    [`DEL ${b} ${b2} ${a2}`, '2'],
    [`EXISTS ${a} ${b} ${a2} ${a}`, '2'],
    [`INCR ${c}`, '4'],
  );
  await expect.poll(() => queryServer(1, `GET ${c}`), POLL).toBe('4');
  await shards.sendMetadata(assign(server, 2, 1, 2), { to: [1, 0], config });
  await done;
  expect(await queryServer(server, `GET ${a}`)).toBe('5');
});

test.each([
  {
    event: 'are redirected',
    from: 2,
    to: 1,
    fail: () => shards.sendMetadata(assign(0, 0, 3, 1), { to: [1] }),
  },
  { event: 'wait for a local server', from: 1, to: 2, fail: () => killServer(1) },
  { event: "wait for another proxy's server", from: 2, to: 1, fail: () => killServer(2) },
  {
    event: 'wait for another proxy',
    from: 2,
    to: 1,
    fail: () => Promise.resolve(shards.proxies[1]!.destroy()),
  },
])('keeps the order of transactions that $event', async ({ event, from, to, fail }) => {
  await route(assign(0, 0, 3, from));
  await fail();
  await client.query(`GET ${a}`);
  const steps = [1, 4, 7].flatMap((n): Step[] => [
    ...createTransaction([`INCR ${d}`, `${n}`], [`INCR ${d}`, `${n + 1}`]),
    [`INCR ${d}`, `${n + 2}`],
  ]);
  const done = expectPipeline(...steps, [`INCR ${a}`, '1']);
  await expect.poll(() => queryServer(0, `GET ${a}`), POLL).toBe('1');
  await shards.sendMetadata(assign(0, 0, 3, to), { to: event.endsWith('proxy') ? [0] : [1, 0] });
  await done;
  expect(await queryServer(to, `GET ${d}`)).toBe('9');
});

test('does not overtake a pipeline that is in flight to the former owner', async () => {
  await route(TWO_EACH);
  await shards.sendMetadata(assign(0, 1, 2, 1), { to: [1] });
  // The redirects wait behind the reply from this server.
  await redis[2]!.kill('SIGSTOP');
  const first = expectPipeline(
    [`GET ${c}`, '(nil)'],
    [`MSET ${d} 1 ${a} 1`, 'OK'],
    ...createTransaction([`INCR ${d}`, '2']),
  );
  await untilInputIsRead();
  await shards.sendMetadata(assign(0, 1, 2, 1), { to: [0] });
  const second = expectPipeline([`INCR ${d}`, '3'], [`MGET ${a} ${d}`, '[1 3]']);
  await untilInputIsRead();
  await redis[2]!.kill('SIGCONT');
  await Promise.all([first, second]);
  expect(await queryServer(1, `GET ${d}`)).toBe('3');
});

/** Generates a command or a transaction and applies it to the model. */
function generateSteps(random: SeededRandom, model: Map<string, number>): Step[] {
  const keys = Array.from({ length: 2 + random.int(5) }, () => random.pick(KEYS));
  const list = keys.join(' ');
  const one = random.pick(KEYS);
  const get = (key: string): string => String(model.get(key) ?? '(nil)');
  const set = (key: string, value: number): string => String(model.set(key, value).get(key));
  const increment = (): Step => [`INCR ${one}`, set(one, (model.get(one) ?? 0) + 1)];
  const count = (method: 'has' | 'delete'): string =>
    String(keys.filter((key) => model[method](key)).length);
  return random.pick<() => Step[]>([
    () => [[`MSET ${keys.map((key) => `${key} ${set(key, random.int(1000))}`).join(' ')}`, 'OK']],
    () => [[`MGET ${list}`, `[${keys.map(get).join(' ')}]`]],
    () => [[`${random.pick(['DEL', 'UNLINK'])} ${list}`, count('delete')]],
    () => [[`${random.pick(['EXISTS', 'TOUCH'])} ${list}`, count('has')]],
    () => [[`GET ${one}`, get(one)]],
    () => [increment()],
    () => createTransaction(increment(), increment()),
  ])();
}

test(`matches a model while slots move (PROXY_SEED=${SEED})`, async () => {
  const random = seededRandom(SEED);
  const models = [new Map<string, number>(), new Map<string, number>()];
  const owners = [...TWO_EACH];
  await route(owners);
  for (let round = 0; round < 12; round++) {
    // A range moves to the other proxy together with its server, so no keys have to be copied.
    const [range, from, server] = random.pick(owners);
    owners[server] = [range, 1 - from, server];
    const pipelines: Promise<void>[] = [];
    for (const to of [[1 - from], [from], []]) {
      const database = random.int(2);
      const steps = Array.from({ length: 20 }, () => generateSteps(random, models[database]!));
      pipelines.push(expectPipeline([`SELECT ${database}`, 'OK'], ...steps.flat()));
      await shards.sendMetadata(owners, { to });
    }
    await Promise.all(pipelines);
  }
  expect(await client.query('SELECT 1', 'DBSIZE')).toEqual(['OK', String(models[1]!.size)]);
});
