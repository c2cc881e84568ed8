import { type EngineKind, getEngineKind } from '@undermoon/testkit';
import type { Port } from './port.ts';
import { LOGIN, type User } from './users.ts';

/** An intentional difference from the reference server. */
export interface KnownDifference {
  readonly name: string;
  /** Justification for the difference. */
  readonly reason: string;
  /** The servers to which it applies. Default: all. */
  readonly servers?: readonly EngineKind[];
  /** Matches the text of the requests. */
  readonly request: RegExp;
  /** Matches our reply. */
  readonly ours: RegExp;
  /** Matches the reference's reply. */
  readonly theirs: RegExp;
  /** If set, the replies must be equal once the matches of this global pattern are removed. */
  readonly ignored?: RegExp;
  /** Requests that reproduce the difference. A test fails if they no longer do. */
  readonly example: readonly (readonly string[])[];
}

const LIKE_REDIS_7 = 'The proxy replies like Redis 7.2, whichever servers it has.';

const NOSCRIPT_WORDING: KnownDifference = {
  name: "a restricted user's unknown script",
  reason: LIKE_REDIS_7,
  servers: ['valkey'],
  request: /evalsha/i,
  ours: /-NOSCRIPT No matching script\. Please use EVAL/,
  theirs: /-NOSCRIPT No matching script\.\r/,
  example: [LOGIN, ['EVALSHA', '0'.repeat(40), '1', 'b']],
};

const SCRIPT_DIGEST: KnownDifference = {
  name: 'the digest in the error of a guarded script',
  reason: LIKE_REDIS_7,
  servers: ['valkey'],
  request: /eval/i,
  ours: / script: [\da-f]{40}, on @user_script/,
  theirs: / script: on @user_script/,
  ignored: /(?<= script: )[\da-f]{40}, /g,
  example: [['EVAL', "return redis.call('NOSUCHCOMMAND', KEYS[1])", '1', 'a']],
};

/** Differences that apply to both ports. */
const COMMON_DIFFERENCES: readonly KnownDifference[] = [
  {
    name: 'an unknown command without arguments',
    reason: LIKE_REDIS_7,
    servers: ['redis8'],
    request: /./,
    ours: /^-ERR unknown command '.*', with args beginning with: \r\n$/,
    theirs: /^-ERR unknown command '.*'\r\n$/,
    example: [['nosuch']],
  },
  {
    name: 'the name of a vector set command in an arity error',
    reason: 'The proxy names every command in lower case.',
    servers: ['redis8'],
    request: /./,
    ours: /^-ERR wrong number of arguments for 'v[a-z]+'/,
    theirs: /^-ERR wrong number of arguments for 'V[A-Z]+'/,
    example: [['VCARD']],
  },
  {
    name: 'the flags of a user',
    reason: 'The users of a proxy have no payload or database rules.',
    servers: ['redis8', 'valkey'],
    request: /acl"? "?(?:list|getuser)/i,
    ours: /nopass/,
    theirs: /sanitize-payload/,
    example: [['ACL', 'LIST']],
  },
  {
    name: 'the error for a command that a transaction cannot contain',
    reason: LIKE_REDIS_7,
    servers: ['valkey'],
    request: /multi/i,
    ours: /^-ERR Command not allowed inside a transaction/,
    theirs: /^-ERR Command '.+' not allowed inside a transaction/,
    example: [['MULTI'], ['SYNC']],
  },
  {
    name: 'CLIENT UNBLOCK with too many arguments',
    reason: LIKE_REDIS_7,
    servers: ['valkey'],
    request: /client"? "?unblock/i,
    ours: /^-ERR unknown subcommand or wrong number of arguments for 'unblock'/i,
    // Valkey ignores the extra arguments, and goes on to parse the client ID.
    theirs: /^(?::0|-ERR value is not an integer or out of range)\r\n$/,
    example: [['CLIENT', 'UNBLOCK', '999999', 'ERROR', 'x']],
  },
  {
    name: 'COMMAND GETKEYS and GETKEYSANDFLAGS with a bare command name',
    reason:
      'Redis 7.2 requires one argument fewer than 7.0 and reports an error about the given command instead.',
    servers: ['redis7'],
    request: /^\[\d\] "?command"? "?getkeys/i,
    ours: /^-ERR (?:Invalid|The command has no key)/,
    theirs: /^-ERR wrong number of arguments for 'command\|getkeys/,
    example: [['COMMAND', 'GETKEYS', 'get']],
  },
  {
    name: 'XREAD and XREADGROUP with an odd list of streams',
    reason: 'Redis 7.2 names the command and the id to use in this error, 7.0 says XREAD and $.',
    servers: ['redis7'],
    request: /\[\d\] "?xread/i,
    ours: /^(?:\*\d+\r\n[^]*)?-ERR Unbalanced 'xread/,
    theirs: /^(?:\*\d+\r\n[^]*)?-ERR Unbalanced XREAD list/,
    example: [['XREAD', 'COUNT', '1', 'STREAMS', 'a']],
  },
  {
    name: 'the IDs that XREAD suggests for an odd list of streams',
    reason: LIKE_REDIS_7,
    servers: ['redis8'],
    request: /xread/i,
    ours: /-ERR Unbalanced 'xread' list/,
    theirs: /an ID, '\+', or/,
    ignored: /(?<=an ID), '\+',/g,
    example: [['XREAD', 'COUNT', '1', 'STREAMS', 'a']],
  },
  {
    name: 'ACL LOAD and ACL SAVE without an ACL file',
    reason: 'Redis advises CONFIG REWRITE, but the broker stores the users of a proxy.',
    request: /acl"? "?(?:load|save)/i,
    ours: /not configured to use an ACL file\. (?:Proxies|No broker)/,
    theirs: /not configured to use an ACL file\. You may/,
    example: [['ACL', 'LOAD']],
  },
  {
    name: 'CONFIG REWRITE without a config file',
    reason: 'The proxy adds where to send the command.',
    request: /config"? "?rewrite/i,
    ours: /without a config file\. No broker/,
    theirs: /without a config file/,
    example: [['CONFIG', 'REWRITE']],
  },
  {
    name: 'CONFIG GET of all parameters',
    reason: 'The proxy lists its own settings, and only some of those of its servers.',
    request: /config"? "?get\b.* "?\*/i,
    ours: /\r\nclients_max\r\n/,
    theirs: /\r\nappendfilename\r\n/,
    example: [['CONFIG', 'GET', '*']],
  },
  {
    name: 'CLIENT TRACKING in a transaction',
    reason:
      'Tracking switches backend connections, which is impossible while commands are queued for one.',
    request: /client"? "?tracking/i,
    ours: /^-ERR 'CLIENT TRACKING in MULTI' is not available/,
    theirs: /^\+QUEUED/,
    example: [['MULTI'], ['CLIENT', 'TRACKING', 'OFF']],
  },
];

const CLUSTER_DIFFERENCES: readonly KnownDifference[] = [
  ...COMMON_DIFFERENCES,
  {
    name: 'the error for another database',
    reason: LIKE_REDIS_7,
    servers: ['redis8', 'valkey'],
    request: /select|copy/i,
    ours: /-ERR (?:SELECT|Copying to another database) is not allowed in cluster mode/,
    theirs: /-ERR DB index is out of range/,
    example: [['COPY', '{a}1', '{a}2', 'DB', '1']],
  },
  {
    name: 'the id of a shard',
    reason: LIKE_REDIS_7,
    servers: ['valkey'],
    request: /cluster"? "?shards/i,
    ours: /slots\r\n/,
    theirs: /\*1\r\n(?:\*6|%3)\r\n\$5\r\nslots\r\n/,
    example: [['CLUSTER', 'SHARDS']],
  },
  {
    name: 'a transaction across slots that also has a rejected command',
    reason: LIKE_REDIS_7,
    servers: ['valkey'],
    request: /exec/i,
    ours: /^-CROSSSLOT /,
    theirs: /^-EXECABORT .* previous errors/,
    example: [['MULTI'], ['GET', 'a'], ['GET', 'b'], ['GET'], ['EXEC']],
  },
  {
    name: 'new subscriptions in a transaction',
    reason:
      'Redis emits several confirmations or pushes for one array element, which no client can parse.',
    request: /\bp?subscribe/i,
    ours: /^-ERR 'P?SUBSCRIBE in MULTI' is not available/,
    theirs: /^\+QUEUED/,
    example: [['MULTI'], ['SUBSCRIBE', 'a']],
  },
  {
    name: 'a non-integer key count that starts with digits',
    reason:
      'Redis Cluster uses the leading digits as the count for routing and may reply with CROSSSLOT.',
    request: /./,
    ours: /^-ERR (?:value is not an integer|numkeys should be greater|Invalid arguments)/,
    theirs: /^(?:-CROSSSLOT|\*\d)/,
    example: [['EVAL', 'return 1', '2.5', 'a', 'b']],
  },
  {
    name: 'SORT of non-integers after a key count above 2^63',
    reason:
      'Redis Cluster reads the count with atoi, which leaves ERANGE in errno. The next SORT misreads that as its own error.',
    servers: ['redis7'],
    request: /\bsort/i,
    ours: /^/,
    theirs: /^(?:\*\d+\r\n[^]*)?-ERR One or more scores can't be converted into double/,
    example: [
      ['RPUSH', 'numbers', '1.5'],
      ['EVAL', 'return 1', '99999999999999999999', 'a'],
      ['SORT', 'numbers'],
    ],
  },
];

const STANDALONE_DIFFERENCES: readonly KnownDifference[] = [
  ...COMMON_DIFFERENCES,
  {
    name: 'READONLY, READWRITE and CLUSTER KEYSLOT without cluster mode',
    reason: LIKE_REDIS_7,
    servers: ['valkey'],
    request: /read(?:only|write)|keyslot/i,
    ours: /-ERR This instance has cluster support disabled/,
    theirs: /\+OK|:\d+/,
    example: [['READWRITE']],
  },
  {
    name: 'a command for all shards in a transaction that copies keys',
    reason:
      'It could use a key while another shard has a copy, so such a transaction must divide among the shards.',
    request:
      /\b(?:bgrewriteaof|bgsave|dbsize|debug|flushall|flushdb|keys|lastsave|latency|latency histogram|memory purge|pfselftest|randomkey|save|scan)\b/i,
    ours: /^-EXECABORT .* CROSSSLOT (?:Keys in transaction|the transaction copies a key)/,
    theirs: /^\*/,
    example: [['MULTI'], ['DBSIZE'], ['RENAME', 'a', 'b'], ['EXEC']],
  },
  {
    name: 'a script with undeclared keys of several servers, in a transaction',
    reason: 'It cannot run again with copies of those keys once the other commands have run.',
    request: /eval/i,
    ours: /-ERR Script attempted to access a non local key/,
    theirs: /^/,
    example: [
      ['MULTI'],
      ['GET', 'a'],
      ['EVAL', "return redis.call('GET', ARGV[1])", '1', 'a', 'b'],
      ['EXEC'],
    ],
  },
  {
    ...NOSCRIPT_WORDING,
    name: 'an unknown script',
    example: [['EVALSHA', '0'.repeat(40), '1', 'b']],
  },
  SCRIPT_DIGEST,
];

const DENIAL_WORDING: KnownDifference = {
  name: 'the wording of a denial',
  reason: 'The proxy uses the wording of Redis 7.0, whichever servers it has.',
  servers: ['redis8', 'valkey'],
  request: /./,
  ours: /^-NOPERM this user has no permissions/,
  theirs: /^-NOPERM /,
  example: [LOGIN, ['STRLEN', 'a']],
};

const COMPILE_ERROR: KnownDifference = {
  name: 'EVALSHA of a script that has just failed to compile',
  reason: 'The proxy has cached the source, and learns only from this call that it is invalid.',
  request: /evalsha/i,
  ours: /-ERR Error compiling script/,
  theirs: /-NOSCRIPT /,
  example: [
    LOGIN,
    ['EVAL', 'return (', '1', 'b'],
    ['EVALSHA', '728acb63e2aaef0ee859ece5db586bff5d800d1e', '1', 'b'],
  ],
};

const SORT_WITH_NUL: KnownDifference = {
  name: 'an invalid option of SORT with a NUL byte',
  reason: 'The server reads an option only up to that byte, so the keys count as ambiguous.',
  request: /\] sort(?:_ro)? .*\\x00/i,
  ours: /^-NOPERM .* one of the keys/,
  theirs: /^-ERR (?:syntax error|value is not an integer)/,
  example: [LOGIN, ['SORT', 'a', 'x\0']],
};

const USER_DIFFERENCES: Readonly<Record<User, readonly KnownDifference[]>> = {
  default: [],
  acl: [
    DENIAL_WORDING,
    NOSCRIPT_WORDING,
    {
      ...SCRIPT_DIGEST,
      name: "the digest in the error of a restricted user's script",
      example: [LOGIN, ...SCRIPT_DIGEST.example],
    },
    SORT_WITH_NUL,
  ],
  tenant: [
    DENIAL_WORDING,
    NOSCRIPT_WORDING,
    COMPILE_ERROR,
    SORT_WITH_NUL,
    {
      name: 'a denied command that a transaction cannot contain',
      reason: 'The proxy checks permissions first. Both errors abort the transaction.',
      request: /multi/i,
      ours: /^-NOPERM this user has no permissions to run/,
      theirs: /^-ERR Command (?:'.+' )?not allowed inside a transaction/,
      example: [LOGIN, ['MULTI'], ['SAVE']],
    },
    {
      name: 'a transaction with a script and a command that scripts cannot call',
      reason: "The whole transaction runs with the script's permissions.",
      request: /multi[^]*(?:eval|fcall)/i,
      ours: /^-ERR '\w+ in MULTI with a script' is not available|^-EXECABORT .* previous errors/,
      theirs: /^(?:\+QUEUED|\*\d)/,
      example: [LOGIN, ['MULTI'], ['SCAN', '0'], ['EVAL', 'return 1', '1', 'a']],
    },
  ],
};

/** Returns the differences allowed on a port, with the server that the tests use. */
export function getKnownDifferences(port: Port): readonly KnownDifference[] {
  return (port === 'standalone' ? STANDALONE_DIFFERENCES : CLUSTER_DIFFERENCES).filter(
    appliesToServer,
  );
}

/** Returns the further differences allowed for a user. */
export function getUserDifferences(user: User): readonly KnownDifference[] {
  return USER_DIFFERENCES[user].filter(appliesToServer);
}

function appliesToServer({ servers }: KnownDifference): boolean {
  return servers?.includes(getEngineKind()) ?? true;
}

/** Returns the known difference that explains two replies to a request, or `null` if there is none. */
export function findKnownDifference(
  list: readonly KnownDifference[],
  text: string,
  ours: Buffer,
  theirs: Buffer,
): KnownDifference | null {
  const [a, b] = [ours.toString('latin1'), theirs.toString('latin1')];
  const explains = ({ ignored, ...known }: KnownDifference): boolean =>
    known.request.test(text) &&
    known.ours.test(a) &&
    known.theirs.test(b) &&
    (ignored === undefined || a.replaceAll(ignored, '') === b.replaceAll(ignored, ''));
  return list.find(explains) ?? null;
}
