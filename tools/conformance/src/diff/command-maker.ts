import type { SeededRandom } from '@undermoon/testkit';
import type { CommandList } from './command-list.ts';
import { GRAMMAR } from './grammar.ts';
import { type Form, type Part, parseGrammar } from './grammar-parser.ts';
import { type Request, createRequest } from './program.ts';
import type { SimpleRule } from './reply-rules.ts';
import {
  hasSeveralKeys,
  NOT_IN_STANDALONE_TRANSACTION,
  type Port,
  SPLIT_COMMANDS,
} from './port.ts';
import {
  ANY_TAG,
  makeArbitraryArg,
  makeArg,
  ONE_TAG,
  type OtherTags,
  withShardTags,
  pickOnlyTag,
  pickShard,
  pickTag,
  type ArgContext,
} from './random-args.ts';

/** A generated request with its command name and reply comparison rule. */
export interface GeneratedCommand {
  readonly request: Request;
  readonly rule: SimpleRule;
  /** Command table name, or `null` for an unknown command. */
  readonly name: string | null;
}

const CORRUPTION_CHANCE = 0.12;
/** How often the standalone port gets a command that it splits, with a random tag for each key. */
const SPLIT_CHANCE = 0.08;
const UNKNOWN_CHANCE = 0.01;
const INLINE_CHANCE = 0.04;
const INLINE_BYTES_MAX = 2000;
const REPEAT_MAX = 4;
const UNKNOWN_NAMES = [
  'nosuch',
  'get ',
  'g\u0000t',
  'x'.repeat(200),
  'set\r\n',
  "quo'te",
  'GETT',
  '',
  'über',
];

// The text before a NUL must not be a valid name. Redis compares names only up to the NUL, so "get\0x" matches
// "get" if both land in the same hash bucket, which depends on each server's random seed.
const UNKNOWN_SUBCOMMANDS = ['nope', '', '\xed\xb7\x04', 'ge\0x', 'x'.repeat(200), "quo'te"].map(
  (text) => Buffer.from(text, 'latin1'),
);

/** Generates random commands from the grammar. */
export class CommandMaker {
  readonly #random: SeededRandom;
  readonly #list: CommandList;
  readonly #forms: ReadonlyMap<string, readonly Form[]>;
  readonly #names: readonly string[];
  /** Each name appears once per form, so that all forms are equally likely. */
  readonly #weighted: readonly string[];
  readonly #port: Port;
  #entries = 0;

  constructor(random: SeededRandom, list: CommandList, port: Port = 'cluster') {
    this.#random = random;
    this.#list = list;
    this.#forms = groupForms(list);
    this.#names = [...this.#forms.keys()];
    this.#weighted = [...this.#forms].flatMap(([name, forms]) => forms.map(() => name));
    this.#port = port;
  }

  /** The commands that `make` can generate. */
  get names(): readonly string[] {
    return this.#names;
  }

  /** Commands for which the proxy and the reference accept the same forms. */
  get comparableNames(): readonly string[] {
    const { unknownToServer, changedArity, notInTransaction } = this.#list;
    return this.#names.filter(
      (name) =>
        !unknownToServer.has(name) &&
        !changedArity.has(name) &&
        notInTransaction?.has(name) !== true &&
        !(this.#port === 'standalone' && NOT_IN_STANDALONE_TRANSACTION.test(name)),
    );
  }

  /** Picks a hash tag for related keys. */
  pickTag(): string {
    return this.#port === 'standalone' ? pickOnlyTag(this.#random) : pickTag(this.#random);
  }

  /** Picks the hash tags for a transaction. Each of its commands uses one of them. */
  pickTransactionTags(): readonly string[] {
    return this.#port === 'standalone' ? pickShard(this.#random) : [pickTag(this.#random)];
  }

  /** Generates one of the commands in `names`. Its keys usually share a hash tag, chosen from `together` if given. */
  make(names: readonly string[] = this.#weighted, together?: readonly string[]): GeneratedCommand {
    const random = this.#random;
    const [first, ...more] = together ?? [];
    const tag = more.length === 0 ? first : random.pick(together ?? []);
    if (random.chance(UNKNOWN_CHANCE)) return this.#unknown(tag ?? this.pickTag());
    const isSplit = this.#port === 'standalone' && tag === undefined && random.chance(SPLIT_CHANCE);
    const splitNames = isSplit ? names.filter((one) => SPLIT_COMMANDS.has(one)) : [];
    const name = random.pick(splitNames.length > 0 ? splitNames : names);
    const form = random.pick(this.#forms.get(name) ?? []);
    const isFree = this.#port === 'cluster' || (tag === undefined && SPLIT_COMMANDS.has(name));
    const anyTag = isSplit ? { ...ANY_TAG, chance: 1 } : ANY_TAG;
    const others = isFree ? anyTag : together === undefined ? ONE_TAG : withShardTags(together);
    const context = this.#context(tag ?? (isFree ? pickTag(random) : this.pickTag()), others);
    const args = [...this.#makeNameArgs(name), ...this.#makeArgs(form.parts, context)];
    const shouldCorrupt = random.chance(CORRUPTION_CHANCE);
    // A corrupted argument may become a key in another slot.
    const canCorrupt = isFree || (tag === undefined && !this.#hasSeveralKeys(name));
    const sent = shouldCorrupt && canCorrupt ? this.#corrupt(form, args, context) : args;
    const isUnknown = this.#list.unknownToServer.has(name);
    return { request: this.#request(sent), rule: isUnknown ? 'none' : form.rule, name };
  }

  /** Generates an argument for a grammar placeholder. */
  word(name: string, tag: string): Buffer {
    return makeArg(name, this.#context(tag, this.#usualOthers));
  }

  #hasSeveralKeys(name: string): boolean {
    return this.#forms.get(name)?.some(hasSeveralKeys) === true;
  }

  get #usualOthers(): OtherTags {
    return this.#port === 'standalone' ? ONE_TAG : ANY_TAG;
  }

  #context(tag: string, others: OtherTags): ArgContext {
    return { random: this.#random, tag, others, nextEntry: () => ++this.#entries };
  }

  #request(args: readonly Buffer[]): Request {
    const size = args.reduce((sum, word) => sum + word.length, 0);
    const canBeInline = size < INLINE_BYTES_MAX && (args[0]?.length ?? 0) > 0;
    return createRequest(args, canBeInline && this.#random.chance(INLINE_CHANCE));
  }

  #unknown(tag: string): GeneratedCommand {
    const args: Buffer[] = [Buffer.from(this.#random.pick(UNKNOWN_NAMES))];
    while (this.#random.chance(0.5))
      args.push(makeArbitraryArg(this.#context(tag, this.#usualOthers)));
    return { request: this.#request(args), rule: 'exact', name: null };
  }

  #makeNameArgs(name: string): Buffer[] {
    return name.split('|').map((word) => this.#randomizeCase(word));
  }

  #randomizeCase(text: string): Buffer {
    const choice = this.#random.int(4);
    if (choice === 0) return Buffer.from(text.toLowerCase());
    if (choice < 3) return Buffer.from(text.toUpperCase());
    const letters = Array.from(text, (letter) =>
      this.#random.chance(0.5) ? letter.toUpperCase() : letter.toLowerCase(),
    );
    return Buffer.from(letters.join(''));
  }

  #makeArgs(parts: readonly Part[], context: ArgContext): Buffer[] {
    return parts.flatMap((part) => this.#makePartArgs(part, context));
  }

  #makePartArgs(part: Part, context: ArgContext): Buffer[] {
    const random = this.#random;
    switch (part.kind) {
      case 'literal':
        return [
          /^[A-Z-]{2,}$/.test(part.text) ? this.#randomizeCase(part.text) : Buffer.from(part.text),
        ];
      case 'word':
        return [makeArg(part.name, context)];
      case 'optional':
        return random.chance(0.4) ? this.#makeArgs(part.parts, context) : [];
      case 'choice':
        return this.#makeArgs(random.pick(part.options), context);
      case 'repeat': {
        const count = 1 + random.int(REPEAT_MAX);
        return Array.from({ length: count }, () => this.#makePartArgs(part.part, context)).flat();
      }
    }
  }

  /** Corrupts the arguments of a command and keeps its name. */
  #corrupt(form: Form, args: readonly Buffer[], context: ArgContext): Buffer[] {
    const random = this.#random;
    const nameCount = form.command.split('|').length;
    if (!form.isCorruptible || args.length === nameCount) {
      // Drop all arguments only if that guarantees an arity error.
      const arity = this.#list.arities.get(form.command) ?? 0;
      const isRejected = arity < 0 ? nameCount < -arity : nameCount !== arity;
      return isRejected ? args.slice(0, nameCount) : [...args];
    }
    switch (random.int(5)) {
      case 0: {
        const length = nameCount + random.int(args.length - nameCount);
        // Redis 7.0 finds no key in PFMERGE without sources, so it writes to a key that the user may only read.
        return form.command === 'pfmerge' && length === 2 ? [...args] : args.slice(0, length);
      }
      case 1:
        return [...args, makeArbitraryArg(context)];
      case 2:
        return nameCount === 1 ? [...args] : args.with(1, random.pick(UNKNOWN_SUBCOMMANDS));
      default:
        return args.with(
          nameCount + random.int(args.length - nameCount),
          makeArbitraryArg(context),
        );
    }
  }
}

/** Groups the forms of the supported commands by name. */
function groupForms(list: CommandList): Map<string, Form[]> {
  const supported = new Set(list.supported.map(({ name }) => name));
  const forms = new Map<string, Form[]>();
  for (const form of [...parseGrammar(GRAMMAR), ...list.serverForms]) {
    if (!supported.has(form.command)) continue;
    if (form.isUnconditional && list.conditional.has(form.command)) continue;
    const existing = forms.get(form.command);
    if (existing === undefined) forms.set(form.command, [form]);
    else existing.push(form);
  }
  return forms;
}
