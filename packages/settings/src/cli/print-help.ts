import { cac } from 'cac';

import { formatFlag, type Flag } from './parse-command.ts';

/** The content of a help page. */
export interface HelpPage {
  readonly description: string;
  /** What follows the name of the program in the usage line. */
  readonly usage: string;
  readonly commands?: readonly (readonly [usage: string, summary: string])[];
  readonly flags: readonly Flag[];
  /** Complete command lines. */
  readonly examples: readonly string[];
  /** Text at the end of the page. */
  readonly notes?: string;
}

const LINE_WIDTH = 100;

/** Has cac lay out a help page and print it on stdout, wrapped to 100 columns. */
export function printHelp(program: string, version: string, page: HelpPage): void {
  const cli = cac(program).usage(page.usage);
  for (const [usage, summary] of page.commands ?? []) cli.command(usage, summary);
  for (const flag of page.flags) cli.option(formatFlag(flag), flag.doc.replaceAll('\n', ' '));
  // cac would describe a flag such as `--no-color` as "(default: true)".
  for (const option of cli.globalCommand.options) delete option.config.default;
  for (const example of page.examples) cli.example(`  $ ${example}`);
  const groups = page.flags.map(({ group = 'Options' }) => group);
  // Not `cli.help()`, which would add a flag of its own.
  cli.globalCommand.helpCallback = (sections) => [
    ...sections.flatMap(({ title, body }) => {
      if (title === undefined) return { body: wrap(`${body}/${version}\n${page.description}`) };
      // This section would list every command a second time.
      if (title.startsWith('For more info')) return [];
      if (title !== 'Options') return { title, body: wrap(body) };
      return [...new Set(groups)].map((group) => {
        const lines = body.split('\n').filter((_, index) => groups[index] === group);
        return { title: group, body: wrap(lines.join('\n')) };
      });
    }),
    ...(page.notes ? [{ body: wrap(page.notes) }] : []),
  ];
  cli.outputHelp();
}

/** Wraps each line. In a line with two columns, the text stays in the second. */
function wrap(text: string): string {
  return text
    .trimEnd()
    .replaceAll(/^( {2}\S.*? {2,}(?=\S)| *)(.*)/gm, (_, term: string, rest: string) => {
      const line = new RegExp(`\\S.{0,${LINE_WIDTH - term.length - 1}}(?= |$)|\\S+`, 'g');
      return term + (rest.trimEnd().match(line) ?? []).join(`\n${' '.repeat(term.length)}`);
    });
}
