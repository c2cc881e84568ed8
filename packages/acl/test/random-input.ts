import { ACL_CATEGORY_NAMES, COMMAND_ARITY, COMMAND_NAMES, takesKeys } from '@undermoon/commands';
import { chooseSeed, type SeededRandom, seededRandom } from '@undermoon/testkit';

/** The commands of the proxy itself, and the two whose categories changed after Redis 7.2. */
const EXCLUDED = /^(um.*|client\|(capa|maint_notifications)|script\|show|wait|waitaof)$/;
// Only Valkey has DELIFEQ.
const COMMANDS = COMMAND_NAMES.filter((name) => !EXCLUDED.test(name) && name !== 'delifeq');
const KEY_COMMANDS = COMMANDS.filter((name) => takesKeys(COMMAND_NAMES.indexOf(name)));
const SPECIAL_COMMANDS = split(
  'set bitfield sort sort_ro georadius georadiusbymember xread xreadgroup migrate eval fcall_ro zunionstore copy',
  'publish spublish subscribe psubscribe ssubscribe unsubscribe select client client|id config|get object|freq',
);
const NAMES = [...split('a b ab abc ba a:1 a* * é a-b ] \\'), ''];
const OPTIONS = split(
  '0 1 2 get GET set overflow store storedist by limit streams group keys auth',
);
const PATTERN_PARTS = split('a a b c : 1 * * ? [ab] [^a] [a-c] [c-a] [\\a-c] [] [ ] \\ \\* é');
const KEYWORDS = split(
  'on off nopass resetpass reset allkeys resetkeys allchannels resetchannels allcommands nocommands +@all +@ALL -@all',
  `clearselectors sanitize-payload skip-sanitize-payload >p >q <p #${'a'.repeat(64)} !${'a'.repeat(64)} %R~* ~* &*`,
);
const MISTAKES = split(
  'x + - +@ +@x +nope -select|0 +get| +config|x +config|get|x +get|a|b %X~a %RR~a %~a #1 )',
);

/** Uses the seed in ACL_SEED, if it is set. */
export function createRandom(): SeededRandom {
  return seededRandom(chooseSeed(process.env['ACL_SEED']));
}

/** Returns the arguments of one ACL SETUSER after the name. Some are invalid. */
export function createRules(random: SeededRandom): readonly string[] {
  return repeat(1 + random.int(5), () => {
    if (!random.chance(0.15)) return [createRule(random)];
    const selector = `(${repeat(random.int(5), () => createRule(random, 0.02)).join(' ')})`;
    return random.chance(0.5) ? [selector] : selector.split(' ');
  }).flat();
}

/** Returns a command with a valid number of arguments, which may be keys, numbers or option words in any order. */
export function createCommand(random: SeededRandom): readonly string[] {
  const name = pickCommand(random);
  const arity = COMMAND_ARITY[COMMAND_NAMES.indexOf(name)] ?? 0;
  const words = name.split('|');
  const count = (arity < 0 ? random.int(6) - arity : arity) - words.length;
  return [...words, ...repeat(count, () => random.pick(random.chance(0.5) ? NAMES : OPTIONS))];
}

function createRule(random: SeededRandom, keywordShare = 0.15): string {
  if (random.chance(0.01))
    return random.pick(MISTAKES.slice(0, keywordShare < 0.1 ? -1 : undefined));
  if (random.chance(keywordShare)) return random.pick(KEYWORDS);
  if (random.chance(0.1)) return random.pick(['+@all', '+@read', '+@write', '+select|0', '+SET|A']);
  const sign = random.pick(['+', '+', '-']);
  if (random.chance(0.2)) return `${sign}@${random.pick(ACL_CATEGORY_NAMES)}`;
  if (random.chance(0.25)) return sign + pickCommand(random);
  const pattern = repeat(random.int(4), () => random.pick(PATTERN_PARTS)).join('');
  // Redis prints `%R~* %W~*` as `~*` but does not treat it as that, so it cannot load its own output.
  return random.pick(pattern === '*' ? ['%R~'] : ['~', '~', '%R~', '%w~', '%WR~', '&']) + pattern;
}

function pickCommand(random: SeededRandom): string {
  return random.pick(random.pick([COMMANDS, KEY_COMMANDS, SPECIAL_COMMANDS]));
}

function repeat<T>(count: number, create: () => T): T[] {
  return Array.from({ length: count }, create);
}

function split(...lines: readonly string[]): readonly string[] {
  return lines.join(' ').split(' ');
}
