import { findTypo } from '@undermoon/settings/cli';

/** Words of other tools, and ours with the same meaning. */
const SYNONYMS: readonly (readonly [guesses: string, words: string])[] = [
  ['ls', 'list'],
  ['rm del delete remove drop destroy', 'delete remove revoke'],
  ['new add create', 'create add set init invite snapshot'],
  ['show describe inspect info get', 'info get list'],
  ['update edit change passwd', 'set'],
  ['update restart', 'upgrade'],
  ['start run dev serve', 'up run'],
  ['install setup bootstrap', 'init'],
  ['uninstall', 'reset'],
  ['ps health ping info nodes', 'status'],
  ['nodes shards slots', 'info'],
  ['check diagnose fix', 'doctor verify'],
  ['log logs history', 'events log'],
  ['monitor watch stats metrics', 'top'],
  ['resize reshard grow shrink', 'scale'],
  ['balance', 'rebalance'],
  ['migrate', 'import migrations'],
  ['save', 'snapshot dump'],
  ['promote', 'failover'],
  ['settings configure', 'config'],
  ['acl', 'user'],
  ['node host', 'machine'],
];

/** Tasks for which there is no command. */
const ADVICE: readonly (readonly [guesses: string, advice: string])[] = [
  ['down stop shutdown', 'To stop a local cluster, press Ctrl-C where "undermoon up" runs'],
  [
    'cli shell connect get set del keys flushall',
    'To send Redis commands, connect "redis-cli -c" to an address from "undermoon proxy list"',
  ],
  [
    'console ui web dashboard',
    'For the web console, open the URL of the broker, which "undermoon status" shows',
  ],
  ['login auth', 'To log in, set UNDERMOON_BROKER_TOKEN, or pass --broker-token-file'],
  ...['proxy', 'broker', 'coordinator', 'operator'].map(
    (name) => [name, `To start the ${name}, see "undermoon-${name} --help"`] as const,
  ),
];

const SERVER_ADDRESS = /^(?:redis|valkey)s?:\/\/|^[^/]+:\d+$/;

function lookUp(table: typeof SYNONYMS, word: string): string[] {
  return table.flatMap(([guesses, value]) => (guesses.split(' ').includes(word) ? value : []));
}

/** Returns how to do what `word` stands for without a command. */
export function findAdvice(word: string): string | undefined {
  if (SERVER_ADDRESS.test(word))
    return 'To put a proxy in front of this server, run "undermoon-proxy <host:port> --console"';
  return lookUp(ADVICE, word.toLowerCase())[0];
}

/**
 * Finds the names of the commands that a user may have meant, in any group and word order.
 * @param group The words that were recognized, such as `cluster`.
 * @param typed The unknown word and the arguments after it.
 */
export function suggestCommands(
  names: readonly string[],
  group: readonly string[],
  typed: readonly string[],
): string[] {
  const commands = names.map((name) => name.split(' '));
  const vocabulary = commands.flat();
  const [unknown = '', next = ''] = typed.map((word) => word.toLowerCase());
  const parts = findTypo(unknown, vocabulary)?.includes('-') ? [unknown] : unknown.split(/[-:_]/);
  const meanings = [...parts, next].map((word) => listMeanings(word, vocabulary));
  const matches = commands.filter((words) => words.some((word) => meanings[0]?.includes(word)));
  const own = matches.filter((words) => group.every((word) => words.includes(word)));
  // Suggest another group's commands only after "cluster", which users put before anything. "backup delete" must not
  // lead to "cluster delete".
  const others = matches.filter((words) => words.length === 1 || group[0] === 'cluster');
  const candidates = own.length > 0 ? own : others;
  const scores = candidates.map((words) => {
    const count = meanings.filter((each) => words.some((word) => each.includes(word))).length;
    // A plural, such as "users", asks for the list.
    const isList = words.at(-1) === 'list' && words[0] === toSingular(unknown);
    // A synonym within a group is the weakest match.
    const isDirect = words.length === 1 || words.includes(unknown);
    return 2 * count + Number(isList || isDirect);
  });
  const best = candidates.filter((_, index) => scores[index] === Math.max(...scores));
  const isNarrower = (words: readonly string[]): boolean =>
    best.some(
      (other) => other.length < words.length && other[0] === words[0] && other[1] === words[2],
    );
  return best.filter((words) => !isNarrower(words)).map((words) => words.join(' '));
}

function toSingular(word: string): string {
  return word.replace(/ies$/, 'y').replace(/s$/, '');
}

/** Lists the words of commands that a typed word may stand for. */
function listMeanings(word: string, vocabulary: readonly string[]): string[] {
  const synonyms = lookUp(SYNONYMS, word).flatMap((words) => words.split(' '));
  const known = [word, toSingular(word), ...synonyms].filter((each) => vocabulary.includes(each));
  if (known.length > 0 || findAdvice(word) !== undefined) return known;
  const longer = vocabulary.filter((each) => word.length > 2 && each.startsWith(word));
  if (longer.length > 0) return longer;
  // The first of equally close words wins, and swapped letters keep the length.
  const sameLength = vocabulary.filter((each) => each.length === word.length);
  return [findTypo(word, [...sameLength, ...vocabulary]) ?? []].flat();
}
