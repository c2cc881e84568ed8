import { Redis } from 'ioredis';

const DATABASES = 16;
const TIMEOUT_MS = 20_000;
const EXAMPLES_MAX = 3;
const EXAMPLE_CHARS_MAX = 80;

/** A key as a client sees it. */
export interface KeyState {
  /** The type and the value. */
  readonly value: string;
  /** In ms since the epoch, or -1. */
  readonly expiresAt: number;
}

/** All keys of a cluster, by `<database>/<key>`. */
export type Contents = ReadonlyMap<string, KeyState>;

/** Calls `use` with a connection that fails instead of reconnecting. */
export async function withClient<T>(url: string, use: (client: Redis) => Promise<T>): Promise<T> {
  const client = new Redis(url, { commandTimeout: TIMEOUT_MS, retryStrategy: () => null });
  // The commands reject too.
  client.on('error', () => undefined);
  try {
    return await use(client);
  } finally {
    client.disconnect();
  }
}

/** Reads every key of every database through a standalone port. */
export function readContents(url: string): Promise<Contents> {
  return withClient(url, async (client) => {
    const contents = new Map<string, KeyState>();
    for (let database = 0; database < DATABASES; database++) {
      await client.select(database);
      const read = async (key: string): Promise<void> => {
        contents.set(`${database}/${key}`, await readKey(client, key));
      };
      await Promise.all((await client.keys('*')).map(read));
    }
    return contents;
  });
}

/** Throws if another database than this one has keys. */
export function assertOnlyDatabase(url: string, only: number): Promise<void> {
  return withClient(url, async (client) => {
    for (let database = 0; database < DATABASES; database++) {
      await client.select(database);
      const keys = database === only ? [] : await client.keys('*');
      if (keys.length > 0)
        throw new Error(`database ${database} has ${keys.length} keys, such as ${keys[0]}`);
    }
  });
}

/** Does not use DUMP, because equal values can have different encodings. */
async function readKey(client: Redis, key: string): Promise<KeyState> {
  const [type, expiresAt] = await Promise.all([client.type(key), client.pexpiretime(key)]);
  if (type !== 'string' && type !== 'list') throw new Error(`${key} has the type ${type}`);
  const value = await (type === 'list' ? client.lrange(key, 0, -1) : client.get(key));
  return { value: `${type} ${JSON.stringify(value)}`, expiresAt };
}

/** Throws unless both have the same keys, values and expiry times. Also throws if there is nothing to compare. */
export function assertSameContents(expected: Contents, actual: Contents): void {
  if (expected.size === 0) throw new Error('there are no keys to compare');
  const differences = [...new Set([...expected.keys(), ...actual.keys()])].flatMap((key) => {
    const difference = describeDifference(expected.get(key), actual.get(key));
    return difference === null ? [] : [`${key} ${difference}`];
  });
  if (differences.length === 0) return;
  const examples = differences.slice(0, EXAMPLES_MAX).join('; ');
  throw new Error(`${differences.length} of ${expected.size} keys differ: ${examples}`);
}

function describeDifference(expected?: KeyState, actual?: KeyState): string | null {
  if (expected === undefined) return 'is unexpected';
  if (actual === undefined) return 'is missing';
  if (actual.expiresAt !== expected.expiresAt)
    return `expires at ${actual.expiresAt} instead of ${expected.expiresAt}`;
  if (actual.value === expected.value) return null;
  return `ends with ${actual.value.slice(-EXAMPLE_CHARS_MAX)} instead of ${expected.value.slice(-EXAMPLE_CHARS_MAX)}`;
}
