// Generates arguments for a command from its entry in a server's COMMAND DOCS.
import { decodeReply } from '@undermoon/resp';
import { RawClient, type RedisServer } from '@undermoon/testkit';

/** Values that make commands succeed where "1" would not, by argument name. */
const VALUES: Readonly<Record<string, string>> = {
  channel: 'channel',
  cursor: '0',
  id: '0-1',
  milliseconds: '100000',
  seconds: '100',
  script: 'return redis.call("TYPE", KEYS[1])',
  timeout: '0.001',
};

/** Returns a function that looks up the documented arguments of a command, such as `get` or `client|list`. */
export async function fetchCommandDocs(server: RedisServer): Promise<(name: string) => unknown> {
  await using client = await RawClient.connect(server.address);
  await client.command('HELLO', '3');
  client.forgetReceived();
  await client.command('COMMAND', 'DOCS');
  const docs = decodeReply(client.receivedBytes);
  return (name) => {
    const [container = '', subcommand] = name.split('|');
    const entry = getField(docs, container);
    const doc = subcommand === undefined ? entry : getField(getField(entry, 'subcommands'), name);
    return getField(doc, 'arguments');
  };
}

/** Returns a field of a decoded RESP3 map. */
export function getField(map: unknown, name: string): unknown {
  const entries: [unknown, unknown][] = map instanceof Map ? [...map] : [];
  return entries.find(([key]) => toText(key) === name)?.[1];
}

/** Converts a decoded reply to text. */
export function toText(reply: unknown): string {
  return reply instanceof Uint8Array || typeof reply === 'string'
    ? Buffer.from(reply).toString()
    : JSON.stringify(reply ?? '');
}

/** Lists the ways to write an argument. */
function expandArgument(argument: unknown, key: string): string[][] {
  const read = (name: string): string => toText(getField(argument, name));
  const parts = getField(argument, 'arguments');
  const token = getField(argument, 'token') === undefined ? [] : [read('token')];
  const forms: Readonly<Record<string, () => string[][]>> = {
    'pure-token': () => [[]],
    key: () => [[key]],
    pattern: () => [['*']],
    block: () => expandArguments(parts, key),
    oneof: () => (Array.isArray(parts) ? parts.flatMap((part) => expandArgument(part, key)) : []),
  };
  const values = forms[read('type')]?.() ?? [[VALUES[read('name').toLowerCase()] ?? '1']];
  return values.map((value) => [...token, ...value]);
}

/** Lists the required arguments alone, and with each option and each alternative. */
export function expandArguments(list: unknown, key: string): string[][] {
  const choices = (Array.isArray(list) ? list : []).map((argument) => {
    const flags = getField(argument, 'flags');
    const isOptional =
      flags instanceof Set && [...flags].some((f) => toText(f).includes('optional'));
    return [...(isOptional ? [[]] : []), ...expandArgument(argument, key)];
  });
  const first = choices.map(([form = []]) => form);
  const others = choices.flatMap((forms, i) => forms.slice(1).map((form) => first.with(i, form)));
  return [first, ...others].map((forms) => forms.flat());
}
