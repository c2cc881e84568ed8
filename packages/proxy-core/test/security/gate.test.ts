// Sends every command of the command table down every route, as every kind of principal.
import { COMMAND_ARITY, COMMAND_NAMES } from '@undermoon/commands';
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ProxyServer } from '../../src/index.ts';
import { ALL_SLOTS, createUser, RELAXED_TIMEOUTS, setCluster, startFixture } from '../fixture.ts';
import { connectAsAdmin, createProxyServer } from '../program-proxy.ts';
import { formatReply } from '../use-replicated.ts';

type Args = readonly string[];
type Right = 'none' | 'data' | 'peer' | 'control' | 'internal';

interface Case {
  readonly args: Args;
  readonly requires: Right;
  /** Set if the rules of the restricted user allow the command. */
  readonly isWithinRules?: boolean;
}

interface Principal {
  readonly name: string;
  readonly login: Args | null;
  readonly rights: readonly Right[];
  readonly isRestricted?: boolean;
}

interface Route {
  readonly name: string;
  readonly wrap: (args: Args) => readonly Buffer[];
  /** The right that the wrapper itself requires. */
  readonly requires?: Right;
  /** The error for commands that this route does not carry for any principal. */
  readonly unsupported?: RegExp;
  readonly port?: 'standalone';
}

const RESERVED_KEY = 'undermoon:journal:k';
/** An anonymous client is not told which module commands exist. */
const DENIED = /\bNO(?:AUTH|PERM)\b|unknown command 'MODULE.GETDEL'/;

/** The generated arguments are all "1". The other two names replace one of them at a time. */
const RULES = 'on >secret ~1 %R~readable &1 +@all -@admin -@hash -client|id';
const OTHER_NAMES = ['readable', 'forbidden'];

const PRINCIPALS: readonly Principal[] = [
  { name: 'anonymous', login: null, rights: ['none'] },
  { name: 'client', login: ['client'], rights: ['none', 'data'] },
  {
    name: 'restricted user',
    login: ['app', 'secret'],
    rights: ['none', 'data'],
    isRestricted: true,
  },
  {
    name: 'peer',
    login: ['undermoon-peer', 'control-secret'],
    rights: ['none', 'data', 'peer', 'internal'],
  },
  {
    name: 'control',
    login: ['undermoon', 'control-secret'],
    rights: ['none', 'data', 'peer', 'internal', 'control'],
  },
];

const encodeAll = (...commands: readonly Args[]) => commands.map((args) => encodeCommand(args));
const DIRECT: Route = { name: 'direct', wrap: encodeAll };
const ROUTES: readonly Route[] = [
  DIRECT,
  { name: 'standalone port', wrap: encodeAll, port: 'standalone' },
  { name: 'inline', wrap: (args) => [Buffer.from(`${args.join(' ')}\r\n`)] },
  { name: 'READONLY', wrap: (args) => encodeAll(['READONLY'], args), requires: 'data' },
  {
    name: 'another database',
    wrap: (args) => encodeAll(['SELECT', '1'], args),
    requires: 'data',
    port: 'standalone',
  },
  { name: 'MULTI', wrap: (args) => encodeAll(['MULTI'], args, ['EXEC']), requires: 'data' },
  {
    name: 'UMFORWARD',
    wrap: (args) => encodeAll(['UMFORWARD', '1', ...args]),
    requires: 'data',
    unsupported: /UMFORWARD supports only key commands/,
  },
  {
    name: 'a peer transaction',
    wrap: (args) => [encodeCommand(['UMCTL', 'TRANSACTION', encodeCommand(args)])],
    requires: 'peer',
    unsupported: /only accepts commands that run on a Redis server/,
  },
];

const UMCTL: Readonly<Record<Exclude<Right, 'none' | 'internal'>, string>> = {
  data: 'DATABASES GETEPOCH READY INFO INFOREPL INFOMGR INFOUSERS NODESLOTS LISTCLUSTER REPORT STATS SLOWLOG',
  peer: 'SCRIPT PUBSUB TRANSACTION REDIRECT',
  control:
    'SETCLUSTER SETREPL GETCLUSTER ATTACH CLOSING GETUSERS REPLUSER HEARTBEAT WATCH LEASE YIELD SHUTDOWN CANCELMGR CHARTS SLOTSTATS KEYSTATS PRECHECK PRESWITCH FINALSWITCH NOSUCH',
};

/** Commands whose keys or channels a server does not report for the generated arguments. */
const INTERNAL: readonly string[] = [
  `MSET {k}a 1 ${RESERVED_KEY} 1`,
  `XREAD STREAMS ${RESERVED_KEY} 0`,
  `XREADGROUP COUNT 1 GROUP STREAMS c STREAMS ${RESERVED_KEY} >`,
  `GEORADIUS {k}a 0 0 1 km STORE {k}b STORE ${RESERVED_KEY}`,
  `SORT a STORE ${RESERVED_KEY}`,
  `MODULE.GETDEL ${RESERVED_KEY}`,
  'PUBLISH __undermoon_mark 1',
  'SPUBLISH __undermoon_mark 1',
];

const MODULE_COMMAND = ['--rename-command', 'getdel', 'module.getdel'];

let redis: RedisServer;
let proxy: ProxyServer;
let cases: readonly Case[];
let restrictedCases: readonly Case[];

beforeAll(async () => {
  // PFSELFTEST computes for seconds, and all that matters here is whether the proxy lets it through.
  redis = await startRedis({ args: [...MODULE_COMMAND, '--rename-command', 'pfselftest', ''] });
  proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    password: 'client',
    controlPassword: 'control-secret',
    databases: 4,
    loginDelayMs: 0,
    threads: 2,
    onShutdown: () => undefined,
  });
  await proxy.listen();
  const users = [createUser('app', `${RULES} +umforward`)];
  await setCluster(proxy, [[redis.address, ALL_SLOTS]], { users });
  cases = await generateCases();
  restrictedCases = await generateRestrictedCases();
});

afterAll(async () => {
  proxy.destroy();
  await redis.stop();
});

/** Builds arguments of the right arity with which no command blocks. */
function buildArgs(id: number, extra: number): string[] {
  const name = COMMAND_NAMES[id]!;
  const words = name.split('|');
  const count = Math.abs(COMMAND_ARITY[id]!) + extra;
  const args = Array.from({ length: count }, (_, i) => words[i] ?? '1');
  if (/^b[lz]mpop$/.test(name)) args[1] = '-1';
  else if (/^b[lrz](?:pop|move)/.test(name)) args[count - 1] = '-1';
  // A valid change of users would wait for a broker.
  else if (name === 'acl|setuser') args[2] = 'undermoon';
  else if (name === 'acl|deluser') args[2] = 'default';
  return args;
}

async function generateCases(): Promise<readonly Case[]> {
  await using server = await RawClient.connect(redis.address);
  const generated: Case[] = INTERNAL.map((line) => ({
    args: line.split(' '),
    requires: 'internal',
  }));
  generated.push({ args: ['MODULE.GETDEL', 'k'], requires: 'data' });
  for (const requires of ['data', 'peer', 'control'] as const) {
    for (const name of UMCTL[requires].split(' ')) {
      generated.push({ args: ['UMCTL', name], requires });
    }
  }
  const candidates: string[][] = [];
  for (const [id, name] of COMMAND_NAMES.entries()) {
    // These end the pipeline of a test, or fork the server. They have a test of their own.
    if (/^(?:quit|reset|sync|umctl|save|bgsave|bgrewriteaof)$/.test(name)) continue;
    const isContainer = COMMAND_NAMES.some((other) => other.startsWith(`${name}|`));
    if (isContainer && name !== 'command') continue;
    generated.push({
      args: buildArgs(id, 0),
      requires: /^(?:auth|hello)$/.test(name) ? 'none' : 'data',
    });
    if (/^s(?:publish|subscribe|unsubscribe)$/.test(name)) continue;
    const args = buildArgs(id, COMMAND_ARITY[id]! < 0 ? 1 : 0);
    for (let i = 1; i < args.length; i++) candidates.push(args.with(i, RESERVED_KEY));
  }
  // The server says which arguments are keys, so the expectation does not come from the code under test.
  const keys = await Promise.all(
    candidates.map((args) => server.command('COMMAND', 'GETKEYS', ...args)),
  );
  for (const [i, args] of candidates.entries()) {
    const isKey = keys[i]!.type === 'array' && formatReply(keys[i]).includes(RESERVED_KEY);
    if (isKey) generated.push({ args, requires: 'internal' });
  }
  return generated;
}

/** Adds cases with other keys and channels. A server with the same user says which of them are allowed. */
async function generateRestrictedCases(): Promise<readonly Case[]> {
  await using reference = await startRedis({ args: MODULE_COMMAND });
  await using server = await RawClient.connect(reference.address);
  await server.command('ACL', 'SETUSER', 'app', ...RULES.split(' '));
  const variants = cases.flatMap(({ args }): Case[] => {
    const index = args.indexOf(RESERVED_KEY);
    if (index < 0) return [];
    return OTHER_NAMES.map((name) => ({ args: args.with(index, name), requires: 'data' }));
  });
  const channels = [
    'PUBLISH forbidden 1',
    'SPUBLISH forbidden 1',
    'SUBSCRIBE 1 forbidden',
    'PSUBSCRIBE *',
  ];
  const all = [
    ...cases,
    ...variants,
    ...channels.map((line): Case => ({ args: line.split(' '), requires: 'data' })),
  ];
  const replies = await Promise.all(
    all.map(({ args }) => server.command('ACL', 'DRYRUN', 'app', ...args)),
  );
  return all.flatMap((one, i) => {
    const [reply, line] = [replies[i]!, one.args.join(' ')];
    if (/^(?:UMCTL|cluster getkeysinslot)/.test(line)) return [one];
    // The server does not know the command.
    if (reply.type === 'error') return [];
    return [{ ...one, isWithinRules: formatReply(reply) === 'OK' }];
  });
}

function getCases({ isRestricted }: Principal): readonly Case[] {
  return isRestricted === true ? restrictedCases : cases;
}

function isSystemUser({ rights }: Principal): boolean {
  return rights.includes('internal');
}

/** Connects to the cluster port, or for a system user to the control port. */
function connectAs(principal: Principal): Promise<RawClient> {
  return RawClient.connect(isSystemUser(principal) ? proxy.controlAddress! : proxy.address);
}

/** Sends the cases in one pipeline and returns the text of the replies to each. RESET separates them. */
async function run(
  principal: Principal,
  route: Route,
  batch: readonly Case[],
  connected?: RawClient,
): Promise<readonly string[]> {
  await using client =
    connected ??
    (await (route.port === 'standalone'
      ? RawClient.connect(proxy.standaloneAddress!)
      : connectAs(principal)));
  const { login } = principal;
  const before = login === null ? [] : encodeAll(['AUTH', ...login]);
  const after = encodeCommand(['RESET']);
  await client.send(
    Buffer.concat(batch.flatMap(({ args }) => [...before, ...route.wrap(args), after])),
  );
  const results: string[] = [];
  let replies: RespValue[] = [];
  while (results.length < batch.length) {
    const reply = await client.reply();
    if (reply.type === 'simple' && reply.value === 'RESET') {
      results.push(replies.map(listErrors).join(' '));
      replies = [];
    } else replies.push(reply);
  }
  return results;
}

function listErrors(reply: RespValue): string {
  if (reply.type === 'array') return reply.items.map(listErrors).join('');
  return reply.type === 'error' ? reply.value : '';
}

/** Describes the cases whose outcome differs from the rights of the principal. */
function findViolations(
  { rights, isRestricted }: Principal,
  route: Route,
  batch: readonly Case[],
  results: readonly string[],
): readonly string[] {
  return batch.flatMap(({ args, requires, isWithinRules }, i) => {
    const errors = results[i]!;
    const isAllowed =
      (isRestricted !== true || isWithinRules === true) &&
      rights.includes(requires) &&
      rights.includes(route.requires ?? 'none');
    // A bare HELLO is open to everyone, and reports the missing login itself.
    if (args[0] === 'hello' || route.unsupported?.test(errors) === true) return [];
    return DENIED.test(errors) === isAllowed ? [`${args.join(' ')} -> ${errors || 'ran'}`] : [];
  });
}

test('the generated cases cover the command table', () => {
  expect(cases.filter(({ requires }) => requires === 'data').length).toBeGreaterThan(300);
  expect(cases.filter(({ requires }) => requires === 'internal').length).toBeGreaterThan(200);
  for (const isAllowed of [true, false]) {
    const matching = restrictedCases.filter(({ isWithinRules }) => isWithinRules === isAllowed);
    expect(matching.length).toBeGreaterThan(200);
  }
});

describe.each(PRINCIPALS)('$name', (principal) => {
  const routes = ROUTES.filter(({ port }) => port === undefined || !isSystemUser(principal));
  test.each(routes)('gets exactly its rights through $name', async (route) => {
    const batch = getCases(principal);
    const results = await run(principal, route, batch);
    expect(findViolations(principal, route, batch, results)).toEqual([]);
  });

  test('gets exactly its rights on both threads', async () => {
    // Connections that are open at the same time are spread over the threads.
    const clients = await Promise.all([1, 2].map(() => connectAs(principal)));
    for (const client of clients) {
      const results = await run(principal, DIRECT, getCases(principal), client);
      expect(findViolations(principal, DIRECT, getCases(principal), results)).toEqual([]);
    }
  });

  test('gets exactly its rights for commands sent during CLIENT PAUSE', async () => {
    await using admin = await connectAsAdmin(proxy);
    // A pause holds only the first command of a connection, so the cases are spread over many.
    const batches = Array.from({ length: 64 }, (_, n) =>
      getCases(principal).filter((__, i) => i % 64 === n),
    );
    const clients = await Promise.all(batches.map(() => connectAs(principal)));
    const { login } = principal;
    if (login !== null) await Promise.all(clients.map((one) => one.command('AUTH', ...login)));
    await admin.command('CLIENT', 'PAUSE', '50', 'ALL');
    const violations = await Promise.all(
      batches.map(async ([first, ...rest], n) => {
        const [held] = await run({ ...principal, login: null }, DIRECT, [first!], clients[n]);
        const results = [held!, ...(await run(principal, DIRECT, rest))];
        return findViolations(principal, DIRECT, [first!, ...rest], results);
      }),
    );
    expect(violations.flat()).toEqual([]);
  });
});

describe('single commands', () => {
  async function converse(address: string, ...lines: readonly string[]): Promise<string[]> {
    await using client = await RawClient.connect(address);
    const replies = await Promise.all(lines.map((line) => client.command(...line.split(' '))));
    return replies.map(formatReply);
  }

  test('an anonymous client can quit and reset, but cannot make the server fork', async () => {
    const denied = [
      'SYNC',
      'SAVE',
      'BGSAVE',
      'BGREWRITEAOF',
      'AUTH undermoon client',
      'GET k',
      'HELLO',
    ];
    expect(await converse(proxy.address, ...denied, 'RESET', 'QUIT')).toEqual([
      ...denied.map((): unknown => expect.stringMatching(/^(?:NOAUTH|WRONGPASS)/)),
      'RESET',
      'OK',
    ]);
  });

  test('a queued command is authorized again at EXEC', async () => {
    const lines = [
      'MULTI',
      'UMCTL HEARTBEAT',
      'AUTH undermoon-peer control-secret',
      'UMCTL HEARTBEAT',
      'EXEC',
    ];
    const replies = await converse(
      proxy.controlAddress!,
      'AUTH undermoon control-secret',
      ...lines,
    );
    expect(replies.at(-1)).toMatch(/^\[\{.*\} OK NOAUTH .*control_password/);
  });

  test('a denied command aborts the transaction', async () => {
    const lines = [
      'AUTH client',
      'MULTI',
      'SET aborted 1',
      'UMCTL HEARTBEAT',
      'EXEC',
      'GET aborted',
    ];
    expect((await converse(proxy.address, ...lines)).slice(-2)).toEqual([
      expect.stringMatching(/^EXECABORT/),
      'null',
    ]);
  });

  test('CLIENT REPLY SKIP applies to a denial', async () => {
    await using client = await RawClient.connect(proxy.address);
    await client.command('AUTH', 'client');
    await client.send(`CLIENT REPLY SKIP\r\nGET ${RESERVED_KEY}\r\n`);
    expect(formatReply(await client.command('ECHO', 'next'))).toBe('next');
  });

  test('a reserved key is denied in the middle of a run of fast-path commands', async () => {
    const lines = ['AUTH client', 'GET none', 'GET none', `GET ${RESERVED_KEY}`, 'GET none'];
    expect(await converse(proxy.address, ...lines)).toEqual([
      'OK',
      'null',
      'null',
      expect.stringMatching(/^NOPERM/),
      'null',
    ]);
  });

  test.each(['POST / HTTP/1.1', 'GET / HTTP/1.1\r\nHost: localhost'])(
    'the body of the HTTP request %j does not run',
    async (head) => {
      await using client = await RawClient.connect(proxy.address);
      await client.send(`${head}\r\n\r\nAUTH client\r\nSET from-browser 1\r\nQUIT\r\n`);
      await client.closed;
      expect(await converse(proxy.address, 'AUTH client', 'EXISTS from-browser')).toEqual([
        'OK',
        '0',
      ]);
    },
  );

  test("the default user's rules apply inside a peer transaction, which it may send without a control password", async () => {
    await using open = await createProxyServer({ address: '127.0.0.1:0' }).listen();
    const users = [createUser('default', 'on nopass ~mine +@all')];
    await setCluster(open, [[redis.address, ALL_SLOTS]], { users, roles: false });
    await using client = await RawClient.connect(open.address);
    const read = async (key: string) =>
      formatReply(await client.command('UMCTL', 'TRANSACTION', encodeCommand(['GET', key])));
    expect(await read('mine')).toBe('[null]');
    expect(await read('other')).toMatch(/^EXECABORT .*NOPERM/);
  });

  test('wrapped commands cannot leave the selected database', async () => {
    const wrapped = [
      'UMFORWARD 1 GET k',
      'UMCTL TRANSACTION *1\r\n$6\r\nDBSIZE\r\n',
      'UMCTL TRANSACTION *2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n',
    ];
    // Without passwords, every client may send them.
    const open = await startFixture([ALL_SLOTS], { standaloneAddress: '127.0.0.1:0' });
    const replies = await converse(
      open.proxy.standaloneAddress!,
      'SELECT 1',
      'SET k 1',
      ...wrapped,
    );
    await open.stop();
    expect(replies.slice(2)).toEqual([
      expect.stringMatching(/database 0 only/),
      '[1]',
      expect.stringMatching(/^EXECABORT/),
    ]);
  });

  test('patterns and options with a zero byte do not reach other databases', async () => {
    const standalone = (...lines: string[]) =>
      converse(proxy.standaloneAddress!, 'AUTH client', ...lines);
    await standalone('FLUSHDB', `RPUSH list ${RESERVED_KEY}`, 'SELECT 2', 'DEL k', 'SET k secret');
    const replies = await standalone(
      'SORT list BY nosort GET *',
      'SORT list BY nosort GET\0 *',
      'SORT_RO list BY nosort GET\0x *',
      'COPY list {list}2 DB\0 9',
      'COPY list {list}2 REPLACE\0 DB 9',
      'SELECT\0 9',
    );
    expect(replies.slice(1)).toEqual([
      '[null]',
      '[null]',
      '[null]',
      'ERR DB index is out of range',
      'ERR DB index is out of range',
      expect.stringMatching(/^ERR unknown command/),
    ]);
  });
});
