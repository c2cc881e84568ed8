// Generates arguments for a command from its entry in a server's COMMAND DOCS.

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
