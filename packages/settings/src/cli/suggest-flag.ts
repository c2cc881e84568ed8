import { findNearest } from '@undermoon/runtime';

const ADDRESSES = ['address <host:port>', 'broker <url>', 'broker-address <host:port,…>'];

/** Flags of other tools, and ours with the same purpose, best first. A placeholder must match too, and is shown. */
const GUESSES: readonly (readonly [guesses: string, flags: readonly string[]])[] = [
  ['port p', ['port', 'address <host:port>', 'broker <url>', 'metrics-address <host:port>']],
  ['host hostname ip bind listen addr address', ['host', 'address <ip>', ...ADDRESSES]],
  ['url uri u server endpoint', ['upstream', 'broker', 'broker-address', 'kubernetes-server']],
  ['broker brokers broker-url broker-address', ['broker', 'broker-address']],
  ['redis redis-url backend target', ['upstream']],
  ['redis redis-server valkey', ['engine <path>']],
  ['threads workers io-threads thread-number', ['threads', 'thread-number']],
  ['password pass requirepass auth a', ['password-file', 'prompt-password', 'secure']],
  ['password pass auth a token', ['token-file', 'broker-token-file']],
  ['tls ssl', ['secure', 'tls-mode']],
  ['cacert ca', ['tls-ca-file']],
  ['maxclients max-clients max-connections', ['clients-max', 'connections-max']],
  ['verbose debug quiet', ['log-level']],
  ['metrics', ['metrics-address <host:port>']],
  ['ui web dashboard', ['console']],
  ['data data-dir dir directory', ['dir', 'meta-filename']],
  ['masters size', ['shards']],
  ['slaves cluster-replicas', ['replicas']],
  ['name', ['cluster']],
  ['output format o', ['json']],
  ['watch w', ['follow']],
  ['force f y', ['force', 'yes']],
  ['limit count tail n', ['limit <number>', 'count', 'namespace']],
  ['V', ['version']],
];

/** Returns the candidate of which `word` is probably a misspelling, or `null`. */
export function findTypo(word: string, candidates: readonly string[]): string | null {
  const sort = (text: string): string => text.split('').toSorted().join('');
  // Two edits turn a short word into many unrelated ones.
  const isRelated = (each: string): boolean =>
    word.length > 5 || (word.length > 2 && each[0] === word[0]) || sort(each) === sort(word);
  return findNearest(word, candidates.filter(isRelated));
}

/** Formats `, did you mean --x?` for an unknown flag, or returns an empty string. */
export function suggestFlag(
  flag: string,
  known: readonly { readonly name: string; readonly value?: string | undefined }[],
): string {
  const word = flag.replace(/^-+/, '');
  const names = known.map(({ name }) => name);
  const forms = new Set([...names, ...known.map(({ name, value }) => `${name} <${value}>`)]);
  const guess = GUESSES.filter(([guesses]) => guesses.split(' ').includes(word))
    .flatMap(([, flags]) => flags)
    .find((each) => forms.has(each));
  const address = word.replace(/-(?:port|host)$/, '-address <host:port>');
  const best = [word, address].find((each) => forms.has(each)) ?? guess ?? findTypo(word, names);
  const matches = best ? [best] : names.filter((name) => `-${name}-`.includes(`-${word}-`));
  if (matches.length === 0 || matches.length > 3) return '';
  return `, did you mean ${matches.map((name) => `--${name}`).join(' or ')}?`;
}
