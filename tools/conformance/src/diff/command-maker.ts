import type { SeededRandom } from '@undermoon/testkit';
import type { CommandList } from './command-list.ts';
import { GRAMMAR } from './grammar.ts';
import { type Form, type Part, parseGrammar } from './grammar-parser.ts';
import { type Request, createRequest } from './program.ts';
import type { SimpleRule } from './reply-rules.ts';
import { NOT_IN_STANDALONE_TRANSACTION, type Port } from './port.ts';
import { type ArgContext, makeArbitraryArg, makeArg, pickTag } from './random-args.ts';

/** A generated request with its command name and reply comparison rule. */
export interface GeneratedCommand {
  readonly request: Request;
  readonly rule: SimpleRule;
  /** Command table name, or `null` for an unknown command. */
  readonly name: string | null;
}

const CORRUPTION_CHANCE = 0.12;
/** The cluster port rejects most commands across slots, so few are worth sending. */
const SPREAD_CHANCES: Readonly<Record<Port, number>> = { cluster: 0.06, standalone: 0.6 };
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
    return pickTag(this.#random);
  }

  /** Picks the hash tags for a transaction. Each of its commands uses one of them. */
  pickTransactionTags(): readonly string[] {
    return Array.from({ length: this.#port === 'standalone' ? 2 : 1 }, () => this.pickTag());
  }

  /** Generates one of the commands in `names`. Its keys start from a hash tag, chosen from `together` if given. */
  make(names: readonly string[] = this.#weighted, together?: readonly string[]): GeneratedCommand {
    const random = this.#random;
    const tag = together === undefined ? this.pickTag() : random.pick(together);
    if (random.chance(UNKNOWN_CHANCE)) return this.#unknown(tag);
    const name = random.pick(names);
    const form = random.pick(this.#forms.get(name) ?? []);
    const context = this.#context(tag);
    const args = [...this.#makeNameArgs(name), ...this.#makeArgs(form.parts, context)];
    const sent = random.chance(CORRUPTION_CHANCE) ? this.#corrupt(form, args, context) : args;
    const isUnknown = this.#list.unknownToServer.has(name);
    return { request: this.#request(sent), rule: isUnknown ? 'none' : form.rule, name };
  }

  /** Generates an argument for a grammar placeholder. */
  word(name: string, tag: string): Buffer {
    return makeArg(name, this.#context(tag));
  }

  #context(tag: string): ArgContext {
    const spreadChance = SPREAD_CHANCES[this.#port];
    return { random: this.#random, tag, spreadChance, nextEntry: () => ++this.#entries };
  }

  #request(args: readonly Buffer[]): Request {
    const size = args.reduce((sum, word) => sum + word.length, 0);
    const canBeInline = size < INLINE_BYTES_MAX && (args[0]?.length ?? 0) > 0;
    return createRequest(args, canBeInline && this.#random.chance(INLINE_CHANCE));
  }

  #unknown(tag: string): GeneratedCommand {
    const args: Buffer[] = [Buffer.from(this.#random.pick(UNKNOWN_NAMES))];
    while (this.#random.chance(0.5)) args.push(makeArbitraryArg(this.#context(tag)));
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
