// Adapts the command list to the reference server, so that the commands of a newer one are covered without listing them.
import { decodeReply, encodeCommand } from '@undermoon/resp';
import { getEngineKind } from '@undermoon/testkit';
import type { CommandList } from './command-list.ts';
import { type Form, parseGrammar, type Part } from './grammar-parser.ts';
import type { Port } from './port.ts';
import { ReplyConnection } from './reply-connection.ts';

const REPLY_TIMEOUT_MS = 60_000;
/** The placeholder for the keys of each command group. Other groups have random replies, or no keys. */
const KEYS: Readonly<Record<string, string>> = {
  array: 'k',
  bitmap: 's',
  geo: 'g',
  hash: 'h',
  list: 'l',
  set: 't',
  'sorted-set': 'z',
  stream: 'x',
  string: 's',
};
/** Placeholders by argument name. */
const WORDS: Readonly<Record<string, string>> = {
  field: 'fld',
  group: 'grp',
  id: 'id',
  index: 'arrayindex',
  'unix-time-seconds': 'far',
  'unix-time-milliseconds': 'farms',
};
/** Arguments whose effect depends on the moment at which the server runs the command. */
const RELATIVE_TIME = /^(?:seconds|milliseconds)$|duration/;
const COUNT = /^num(?:keys|fields|ids)$/;

/** Forms that cannot be generated from COMMAND DOCS, because their effects or replies depend on time or chance. */
const OPTIONAL_FORMS = `
! hexpire <h> (0 | -1 | x) [(NX | XX)] FIELDS 1 <fld>
! hpexpire <h> (0 | -1 | x) [(NX | XX)] FIELDS 1 <fld>
! msetex 2 <s> <v> <s> <v> [(NX | XX)] [(EX <ttl> | PX <ttlms> | KEEPTTL | EXAT 4102444800)]
! vadd <vec> VALUES 2 <cnt> 1 <m> NOQUANT
! vcard <vec>
! vdim <vec>
! vemb <vec> <m>
! vgetattr <vec> <m>
! vinfo <vec> => type
! vismember <vec> <m>
! vlinks <vec> <m> => type
! vrandmember <vec> => type
! vrange <vec> - +
! vrem <vec> <m>
! vsetattr <vec> <m> {}
! vsim <vec> VALUES 2 1 1 => type
`;
/** Newer options of older commands. A server that lacks one must reject it through the proxy too. */
const OPTION_FORMS = `
! set <s> <v> (IFEQ | IFNE) <v> [GET]
! set <s> <v> (IFDEQ | IFDNE) 0123456789abcdef
! bitop (DIFF | DIFF1 | ANDOR | ONE) <s> <s>+
! xadd <x> (KEEPREF | DELREF | ACKED) MAXLEN <u> <newid> <fld> <v>
! xtrim <x> MAXLEN <u> (KEEPREF | DELREF | ACKED)
! xread STREAMS <x> +
! xreadgroup GROUP <grp> <con> CLAIM 100000000 STREAMS <x> >
! zunion 2 <z> <z> AGGREGATE COUNT WITHSCORES
`;

/** Adds the optional commands that the server has, with forms generated from its COMMAND DOCS, and newer options. */
export async function addServerCommands(
  list: CommandList,
  address: string,
  port: Port,
): Promise<CommandList> {
  const connection = await ReplyConnection.open(address);
  const requests = ['HELLO 3', 'COMMAND DOCS', 'MULTI', 'PING', 'AUTH nobody x', 'EXEC', 'PING'];
  await connection.send(Buffer.concat(requests.map((line) => encodeCommand(line.split(' ')))));
  const replies = await connection.take(requests.length - 1, REPLY_TIMEOUT_MS);
  connection.close();
  const docs = decodeReply(replies[1] ?? Buffer.of());
  if (!(docs instanceof Map)) throw new Error(`COMMAND DOCS failed on ${address}`);
  const isValkey = getEngineKind() === 'valkey';
  const forms = [...docs].flatMap(([key, doc]) => {
    const command = toText(key).toLowerCase();
    // A Valkey 9.1 cluster accepts MSETEX with keys in several slots.
    if (isValkey && port === 'cluster' && command === 'msetex') return [];
    if (!list.optional.has(command)) return [];
    const listed = parseGrammar(OPTIONAL_FORMS).find((form) => form.command === command);
    return listed ?? createForm(command, doc) ?? [];
  });
  // Redis 8 leaves out the reply to a failed AUTH in a pipeline, so the last PING takes its place.
  const dropsAuthReply = replies.at(-1)?.includes('WRONGPASS') !== true;
  const supported = [
    ...list.supported.filter(({ name }) => name !== 'auth' || !dropsAuthReply),
    ...forms.map(({ command }) => ({ name: command, verdict: 'optional' })),
  ];
  return {
    ...list,
    supported,
    serverForms: [...forms, ...parseGrammar(OPTION_FORMS)],
    isValkey,
    mayStall: getEngineKind() !== 'redis7',
  };
}

function createForm(command: string, doc: unknown): Form | null {
  const key = KEYS[toText(getField(doc, 'group'))];
  const parts = key === undefined ? null : convertSequence(getField(doc, 'arguments'), key);
  if (parts === null) return null;
  const rule = command.endsWith('ttl') ? 'shape' : 'exact';
  // A corrupted option could become a relative time.
  return { command, parts, rule, isCorruptible: false, isUnconditional: false };
}

/** Returns `null` if a required argument is a relative time. */
function convertSequence(list: unknown, key: string): Part[] | null {
  const args: unknown[] = Array.isArray(list) ? list : [];
  const parts: Part[] = [];
  for (let i = 0; i < args.length; i++) {
    const argument = args[i];
    if (COUNT.test(toText(getField(argument, 'name')))) {
      const item = convertValue(args[++i], key) ?? [];
      const options = [1, 2, 3].map((count) => [
        ...getToken(argument),
        { kind: 'literal', text: String(count) } as const,
        ...Array.from({ length: count }, () => item).flat(),
      ]);
      parts.push({ kind: 'choice', options });
      continue;
    }
    const value = convertValue(argument, key);
    const flags = getField(argument, 'flags');
    const isOptional =
      flags instanceof Set && [...flags].some((flag) => toText(flag) === 'optional');
    if (value === null && !isOptional) return null;
    if (value !== null)
      parts.push(...(isOptional ? [{ kind: 'optional', parts: value } as const] : value));
  }
  return parts;
}

function convertValue(argument: unknown, key: string): Part[] | null {
  const name = toText(getField(argument, 'name')).toLowerCase();
  const type = toText(getField(argument, 'type'));
  const token = getToken(argument);
  const children = getField(argument, 'arguments');
  if (RELATIVE_TIME.test(name)) return null;
  if (type === 'pure-token') return token;
  if (type === 'block') {
    const parts = convertSequence(children, key);
    return parts && [...token, ...parts];
  }
  if (type === 'oneof' && Array.isArray(children)) {
    const options = children
      .map((child) => convertValue(child, key))
      .filter((each) => each !== null);
    return [...token, { kind: 'choice', options }];
  }
  const word = type === 'key' ? key : (WORDS[name] ?? (type === 'string' ? 'm' : 'u'));
  return [...token, { kind: 'word', name: word }];
}

function getToken(argument: unknown): Part[] {
  const token = getField(argument, 'token');
  return token === undefined ? [] : [{ kind: 'literal', text: toText(token) }];
}

function getField(map: unknown, name: string): unknown {
  const entries: [unknown, unknown][] = map instanceof Map ? [...map] : [];
  return entries.find(([key]) => toText(key) === name)?.[1];
}

function toText(reply: unknown): string {
  return reply instanceof Uint8Array || typeof reply === 'string'
    ? Buffer.from(reply).toString()
    : '';
}
