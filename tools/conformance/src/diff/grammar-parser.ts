import { isReplyRule, type SimpleRule } from './reply-rules.ts';

/** A part of a command's form. */
export type Part =
  | { readonly kind: 'literal'; readonly text: string }
  | { readonly kind: 'word'; readonly name: string }
  | { readonly kind: 'optional'; readonly parts: readonly Part[] }
  | { readonly kind: 'choice'; readonly options: readonly (readonly Part[])[] }
  | { readonly kind: 'repeat'; readonly part: Part };

/** One line of the grammar. */
export interface Form {
  /** Command table name, such as "xgroup|create". */
  readonly command: string;
  readonly parts: readonly Part[];
  readonly rule: SimpleRule;
  /** The generator may drop, add or replace arguments. */
  readonly isCorruptible: boolean;
  /** The form applies only if the proxy supports every form of the command. */
  readonly isUnconditional: boolean;
}

/** Parses the grammar. Throws a SyntaxError that quotes the invalid line. */
export function parseGrammar(text: string): Form[] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map(parseLine);
}

function parseLine(line: string): Form {
  const [body = '', rule = 'exact'] = line.split(' => ');
  if (!isReplyRule(rule)) throw new SyntaxError(`grammar: unknown rule in "${line}"`);
  const [, marks = '', rest = ''] = /^([?! ]*)(.*)$/.exec(body) ?? [];
  const [command = '', ...tokens] = tokenize(rest);
  return {
    command,
    parts: new Reader(line, tokens).sequence(),
    rule,
    isCorruptible: !marks.includes('!'),
    isUnconditional: marks.includes('?'),
  };
}

function tokenize(body: string): string[] {
  return body.match(/<[^>]+>|[()[\]|]|\+(?= |$|[)\]])|[^\s()[\]<+]+|\+/g) ?? [];
}

/** A recursive descent parser for one line of trusted input. */
class Reader {
  readonly #line: string;
  readonly #tokens: string[];
  #at = 0;

  constructor(line: string, tokens: string[]) {
    this.#line = line;
    this.#tokens = tokens;
  }

  sequence(): Part[] {
    const parts: Part[] = [];
    for (;;) {
      const word = this.#tokens[this.#at];
      if (word === undefined || word === ')' || word === ']' || word === '|') return parts;
      this.#at++;
      const part = this.#part(word);
      // "+" repeats the preceding part. After a literal it is itself a literal, as in stream and lexicographic
      // ranges.
      if (this.#tokens[this.#at] === '+' && part.kind !== 'literal') {
        this.#at++;
        parts.push({ kind: 'repeat', part });
      } else parts.push(part);
    }
  }

  #part(word: string): Part {
    if (word === '(') return { kind: 'choice', options: this.#options(')') };
    if (word === '[') {
      const options = this.#options(']');
      const parts: Part[] =
        options.length === 1 ? [...(options[0] ?? [])] : [{ kind: 'choice', options }];
      return { kind: 'optional', parts };
    }
    if (word.startsWith('<')) return { kind: 'word', name: word.slice(1, -1) };
    return { kind: 'literal', text: word };
  }

  #options(end: string): Part[][] {
    const options = [this.sequence()];
    while (this.#tokens[this.#at] === '|') {
      this.#at++;
      options.push(this.sequence());
    }
    if (this.#tokens[this.#at] !== end)
      throw new SyntaxError(`grammar: missing ${end} in "${this.#line}"`);
    this.#at++;
    return options;
  }
}
