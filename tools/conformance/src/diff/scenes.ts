// Scenes are multi-request sequences: transactions, blocking commands, subscriptions and closed connections.
import type { SeededRandom } from '@undermoon/testkit';
import type { CommandMaker, GeneratedCommand } from './command-maker.ts';
import {
  needsSweep,
  CONNECTIONS,
  type ExpectedReply,
  rawRequest,
  type Request,
  createRequest,
  type Step,
  type Unit,
} from './program.ts';
import type { ReplyRule } from './reply-rules.ts';

/** Inputs for generating a scene. */
export interface SceneContext {
  readonly random: SeededRandom;
  readonly maker: CommandMaker;
  /** Supported commands. */
  readonly names: ReadonlySet<string>;
  /** Index of the scene's main connection. */
  readonly connection: number;
  /** See `CommandList.isValkey`. */
  readonly isValkey: boolean;
}

/** A scene generator and the commands it requires. */
interface Scene {
  readonly uses: readonly string[];
  make(context: SceneContext): Unit;
}

/** Returns the scenes that use only supported commands. */
export function scenesFor(names: ReadonlySet<string>): readonly Scene[] {
  return SCENES.filter(({ uses }) => uses.every((name) => names.has(name)));
}

/** Returns the commands that the supported scenes cover. */
export function sceneNames(names: ReadonlySet<string>): string[] {
  return scenesFor(names).flatMap(({ uses }) => uses);
}

const MALFORMED_REQUESTS = [
  '*abc\r\n',
  '*1\r\n+PING\r\n',
  '*1\r\n$-5\r\n',
  '*2\r\n$3\r\nGET\r\n$x\r\n',
  '*1\r\n$99999999999999\r\n',
  '*99999999999\r\n',
  'GET "unbalanced\r\n',
  "SET 'a'b c\r\n",
] as const;

const EMPTY_REQUESTS = ['\r\n', '*0\r\n', '*-1\r\n', '  \r\n', '\n'] as const;

const SCENES: readonly Scene[] = [
  { uses: ['quit'], make: ({ connection }) => closing(connection, command('QUIT'), ['quit']) },
  { uses: [], make: (context) => protocolError(context) },
  { uses: ['ping'], make: (context) => emptyRequest(context) },
  { uses: ['multi', 'exec'], make: (context) => transaction(context, 'exec') },
  { uses: ['multi', 'exec'], make: (context) => transaction(context, 'exec') },
  { uses: ['multi', 'discard'], make: (context) => transaction(context, 'discard') },
  { uses: ['watch', 'multi', 'exec'], make: (context) => watched(context) },
  { uses: ['multi', 'exec', 'discard', 'unwatch'], make: (context) => outsideTransaction(context) },
  { uses: ['multi', 'exec', 'monitor', 'sync'], make: (context) => rejectedInTransaction(context) },
  {
    uses: ['multi', 'exec', 'unsubscribe', 'punsubscribe', 'sunsubscribe', 'ssubscribe'],
    make: (context) => unsubscribeInTransaction(context),
  },
  { uses: ['client|reply'], make: (context) => muted(context) },
  {
    uses: ['client|tracking', 'client|caching'],
    make: (context) => tracked(context),
  },
  ...['blpop', 'brpop', 'blmove', 'brpoplpush', 'blmpop', 'bzpopmin', 'bzpopmax', 'bzmpop'].map(
    (name) => ({ uses: [name], make: (context: SceneContext) => blocking(context, name) }),
  ),
  { uses: ['subscribe', 'unsubscribe', 'publish'], make: (context) => subscription(context, '') },
  {
    uses: ['psubscribe', 'punsubscribe', 'publish'],
    make: (context) => subscription(context, 'p'),
  },
  {
    uses: ['ssubscribe', 'sunsubscribe', 'spublish'],
    make: (context) => subscription(context, 's'),
  },
];

function command(...list: readonly (string | Buffer)[]): Request {
  return createRequest(
    list.map((word) => Buffer.from(word)),
    false,
  );
}

function step(
  connection: number,
  requests: readonly Request[],
  replies: readonly ExpectedReply[],
): Step {
  return { connection, requests, replies, isBlocking: false };
}

function expectReplies(
  connection: number,
  count: number,
  rule: ReplyRule = 'exact',
): ExpectedReply[] {
  return Array.from({ length: count }, () => ({ connection, rule }));
}

function closing(connection: number, request: Request, names: readonly string[]): Unit {
  return {
    steps: [step(connection, [request], expectReplies(connection, 1))],
    names,
    closes: connection,
  };
}

function protocolError({ random, connection, isValkey }: SceneContext): Unit {
  // Valkey accepts text after a closing quote.
  const requests = MALFORMED_REQUESTS.filter((text) => !isValkey || !text.includes("'"));
  return closing(connection, rawRequest(random.pick(requests)), []);
}

function emptyRequest({ random, connection }: SceneContext): Unit {
  const requests = [rawRequest(random.pick(EMPTY_REQUESTS)), command('PING')];
  return {
    steps: [step(connection, requests, expectReplies(connection, 1))],
    names: ['ping'],
    closes: null,
  };
}

/** Sends the requests either pipelined or one at a time, at random. */
function sequence(
  { random, connection }: SceneContext,
  pairs: readonly (readonly [Request, ReplyRule])[],
): Step[] {
  const one = ([request, rule]: readonly [Request, ReplyRule]): Step =>
    step(connection, [request], expectReplies(connection, 1, rule));
  if (random.chance(0.4)) return pairs.map(one);
  const replies = pairs.map(([, rule]) => ({ connection, rule }));
  return [
    step(
      connection,
      pairs.map(([request]) => request),
      replies,
    ),
  ];
}

/** Returns the commands that behave the same inside and outside a transaction. */
function innerNames({ maker }: SceneContext): string[] {
  const others = /^(?:hello|reset|auth|multi|exec|discard|watch|quit|client\|unblock)$/;
  // The proxy rejects these in a transaction. See known-differences.ts.
  const rejected = /^(?:[ps]?(?:un)?subscribe|client\|tracking|monitor)$/;
  return maker.comparableNames.filter((name) => !others.test(name) && !rejected.test(name));
}

function transaction(context: SceneContext, end: 'exec' | 'discard'): Unit {
  const { random, maker, isValkey } = context;
  const inner = innerCommands(context, innerNames(context), maker.pickTransactionTags());
  const pairs: [Request, ReplyRule][] = [[command('MULTI'), 'exact']];
  for (const { request } of inner) pairs.push([request, 'exact']);
  // Valkey aborts the transaction after these errors. The proxy continues it, like Redis.
  if (!isValkey && random.chance(0.05)) pairs.push([command('MULTI'), 'exact']);
  if (!isValkey && random.chance(0.05)) pairs.push([command('WATCH', 'key'), 'exact']);
  const rule: ReplyRule = end === 'exec' ? { items: inner.map((made) => made.rule) } : 'exact';
  pairs.push([command(end), rule]);
  const names = ['multi', end, ...inner.flatMap(({ name }) => name ?? [])];
  const isSweptAfter = needsSweep(names);
  return { steps: sequence(context, pairs), names, closes: null, isSweptAfter };
}

function innerCommands(
  { random, maker }: SceneContext,
  names: string[],
  tags: readonly string[],
): GeneratedCommand[] {
  const inner = Array.from({ length: random.int(7) }, () => maker.make(names, tags));
  const isSwept = needsSweep(inner.flatMap(({ name }) => name ?? []));
  return isSwept ? inner.filter(({ name }) => name !== 'dbsize') : inner;
}

function watched(context: SceneContext): Unit {
  const { random, maker, connection } = context;
  const [tag = '', otherTag = null] = maker.pickTransactionTags();
  const other = (connection + 1) % CONNECTIONS;
  const key = maker.word('s', tag);
  const second = otherTag === null ? key : maker.word('s', otherTag);
  const changed = random.chance(0.7) ? second : maker.word('s', tag);
  const steps = [
    step(connection, [command('WATCH', key, second)], expectReplies(connection, 1)),
    ...(random.chance(0.3)
      ? [step(connection, [command('UNWATCH')], expectReplies(connection, 1))]
      : []),
    ...(random.chance(0.7)
      ? [step(other, [command('SET', changed, maker.word('v', tag))], expectReplies(other, 1))]
      : []),
    ...sequence(context, [
      [command('MULTI'), 'exact'],
      [command('APPEND', key, 'x'), 'exact'],
      [command('GET', second), 'exact'],
      [command('EXEC'), 'exact'],
    ]),
  ];
  return {
    steps,
    names: ['watch', 'unwatch', 'multi', 'exec', 'set', 'append', 'get'],
    closes: null,
  };
}

/** Sends EXEC, DISCARD or UNWATCH outside a transaction. */
function outsideTransaction(context: SceneContext): Unit {
  const name = context.random.pick(['EXEC', 'DISCARD', 'UNWATCH']);
  const pairs: [Request, ReplyRule][] = [[command(name), 'exact']];
  return { steps: sequence(context, pairs), names: [name.toLowerCase()], closes: null };
}

/** MONITOR and SYNC are tested only inside a transaction, because their normal output contains timestamps. */
function rejectedInTransaction(context: SceneContext): Unit {
  const rejected = context.random.pick(['MONITOR', 'SYNC']);
  const pairs = ['MULTI', rejected, 'EXEC'].map((name): [Request, ReplyRule] => [
    command(name),
    'exact',
  ]);
  const names = ['multi', rejected.toLowerCase(), 'exec'];
  return { steps: sequence(context, pairs), names, closes: null };
}

/** Unsubscribes without a subscription, or sends SSUBSCRIBE, which fails, inside a transaction. */
function unsubscribeInTransaction(context: SceneContext): Unit {
  const { random } = context;
  const name = random.pick(['UNSUBSCRIBE', 'PUNSUBSCRIBE', 'SUNSUBSCRIBE', 'SSUBSCRIBE']);
  const isNamed = name === 'SSUBSCRIBE' || random.chance(0.5);
  const requests = [
    command('MULTI'),
    isNamed ? command(name, 'a') : command(name),
    command('EXEC'),
  ];
  const pairs = requests.map((request): [Request, ReplyRule] => [request, 'exact']);
  return {
    steps: sequence(context, pairs),
    names: ['multi', name.toLowerCase(), 'exec'],
    closes: null,
  };
}

/** Suppresses replies with CLIENT REPLY. Only the last request gets one. */
function muted(context: SceneContext): Unit {
  const { random, maker, connection } = context;
  const names = innerNames(context).filter((name) => !MAY_BLOCK.test(name));
  const silent = innerCommands(context, names, [maker.pickTag()]);
  const requests = random.chance(0.5)
    ? silent.flatMap(({ request }) => [command('CLIENT', 'REPLY', 'SKIP'), request])
    : [command('CLIENT', 'REPLY', 'OFF'), ...silent.map(({ request }) => request)];
  const isOff = requests.length === silent.length + 1;
  const last = isOff ? command('CLIENT', 'REPLY', 'ON') : command('PING', 'after');
  const used = silent.flatMap(({ name }) => name ?? []);
  return {
    steps: [step(connection, [...requests, last], expectReplies(connection, 1))],
    names: ['client|reply', ...used],
    closes: null,
    isSweptAfter: needsSweep(used),
  };
}

const MAY_BLOCK = /^(?:b[lrz]|wait|xread)/;

const TRACKING_OPTIONS = [
  '',
  'NOLOOP',
  'OPTIN',
  'OPTOUT',
  'BCAST',
  'BCAST PREFIX {',
  'OPTIN NOLOOP',
];

/** One connection tracks a key and another modifies it. No other scene uses these keys. */
function tracked({ random, maker, connection }: SceneContext): Unit {
  const other = (connection + 1) % CONNECTIONS;
  const key = `${maker.pickTag()}tracked${random.int(2)}`;
  const options = random
    .pick(TRACKING_OPTIONS)
    .split(' ')
    .filter((word) => word !== '');
  const isOptIn = options.includes('OPTIN');
  const isRead = options.includes('BCAST') || random.chance(0.8);
  const isCaching = isOptIn && random.chance(0.7);
  const matchesPrefix = !options.includes('PREFIX') || key.startsWith('{');
  const isInvalidated = options[0] === 'BCAST' ? matchesPrefix : isRead && (!isOptIn || isCaching);
  const read = isRead ? [command('GET', key)] : [];
  const begin = [
    command('CLIENT', 'TRACKING', 'ON', ...options),
    ...(isCaching ? [command('CLIENT', 'CACHING', 'YES')] : []),
    ...read,
  ];
  const change = command('SET', key, maker.word('v', ''));
  const steps = [
    step(connection, [command('HELLO', '3')], expectReplies(connection, 1, 'hello')),
    step(connection, begin, expectReplies(connection, begin.length)),
    step(
      other,
      [change],
      [...expectReplies(other, 1), ...expectReplies(connection, isInvalidated ? 1 : 0)],
    ),
    step(
      connection,
      [command('CLIENT', 'TRACKING', 'OFF'), command('CLIENT', 'TRACKINGINFO')],
      expectReplies(connection, 2),
    ),
  ];
  const names = ['client|tracking', 'client|trackinginfo', 'client|caching', 'get', 'set'];
  return { steps, names, closes: null };
}

/** One connection blocks until another pushes data. */
function blocking({ random, maker, connection }: SceneContext, name: string): Unit {
  const other = (connection + 1) % CONNECTIONS;
  const tag = random.pick(['{a}', '{b}']);
  const isSorted = name.startsWith('bz');
  const [first, second] = [`${tag}wait1`, `${tag}wait2`];
  const wait = buildBlockingArgs(name, first, second);
  const target =
    random.chance(0.5) || wait.length < 4 || name.includes('move') || name === 'brpoplpush'
      ? first
      : second;
  const push = isSorted
    ? ['ZADD', target, '1', 'one', '2', 'two']
    : ['RPUSH', target, 'one', 'two'];
  const steps = [
    step(other, [command('DEL', first, second)], expectReplies(other, 1)),
    {
      ...step(connection, [command(...wait), command('ECHO', maker.word('v', tag))], []),
      isBlocking: true,
    },
    step(other, [command(...push)], [...expectReplies(other, 1), ...expectReplies(connection, 2)]),
  ];
  return { steps, names: [name, 'del', 'echo', isSorted ? 'zadd' : 'rpush'], closes: null };
}

const WAIT_SECONDS = '4';

function buildBlockingArgs(name: string, first: string, second: string): string[] {
  switch (name) {
    case 'blmove':
      return [name, first, second, 'LEFT', 'RIGHT', WAIT_SECONDS];
    case 'brpoplpush':
      return [name, first, second, WAIT_SECONDS];
    case 'blmpop':
      return [name, WAIT_SECONDS, '2', first, second, 'LEFT', 'COUNT', '2'];
    case 'bzmpop':
      return [name, WAIT_SECONDS, '2', first, second, 'MIN', 'COUNT', '2'];
    default:
      return [name, first, second, WAIT_SECONDS];
  }
}

/** One connection subscribes, receives a message from another and unsubscribes. */
function subscription({ random, maker, connection }: SceneContext, kind: '' | 'p' | 's'): Unit {
  const other = (connection + 1) % CONNECTIONS;
  const channel = `{ch}${random.int(3)}`;
  const name = kind === 'p' ? '{ch}*' : channel;
  const [subscribe, unsubscribe] = [`${kind}subscribe`, `${kind}unsubscribe`];
  const publish = kind === 's' ? 'spublish' : 'publish';
  const message = maker.word('v', '');
  const steps = [
    step(connection, [command(subscribe, name), command('PING')], expectReplies(connection, 2)),
    step(
      other,
      [command(publish, channel, message)],
      [...expectReplies(other, 1), ...expectReplies(connection, 1)],
    ),
    ...(random.chance(0.3)
      ? [step(connection, [command('GET', 'key')], expectReplies(connection, 1))]
      : []),
    step(connection, [command(unsubscribe, name)], expectReplies(connection, 1)),
    step(connection, [command('PING')], expectReplies(connection, 1)),
  ];
  return { steps, names: [subscribe, unsubscribe, publish, 'ping'], closes: null };
}
