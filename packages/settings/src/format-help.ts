/** A paragraph, or a term (such as a flag) with its description. */
export type HelpEntry = string | readonly [term: string, description: string];

/** A section of a help page. The entries are indented if it has a title. */
export interface HelpSection {
  readonly title?: string;
  readonly entries: readonly HelpEntry[];
}

const LINE_WIDTH = 100;
/** A longer term gets a line of its own, so that it does not squeeze all descriptions. */
const TERM_WIDTH_MAX = 40;

/** Lays out a help page in 100 columns, with a trailing newline. Sections without entries are left out. */
export function formatHelp(sections: readonly HelpSection[]): string {
  const blocks = sections.filter(({ entries }) => entries.length > 0).map(formatSection);
  return `${blocks.join('\n\n')}\n`;
}

function formatSection({ title, entries }: HelpSection): string {
  const indent = title === undefined ? '' : '  ';
  const widths = entries.map((entry) => (typeof entry === 'string' ? 0 : entry[0].length));
  const termWidth = Math.max(0, ...widths.filter((width) => width <= TERM_WIDTH_MAX));
  const column = `${indent}${' '.repeat(termWidth + 2)}`;
  const lines = entries.flatMap((entry) => {
    if (typeof entry === 'string') return wrap(entry, indent);
    const [term, description] = entry;
    const [first = '', ...rest] = wrap(description, column);
    if (term.length > termWidth) return [indent + term, first, ...rest];
    return [(indent + term).padEnd(column.length) + first.trimStart(), ...rest];
  });
  return [...(title === undefined ? [] : [`${title}:`]), ...lines].join('\n');
}

function wrap(text: string, indent: string): string[] {
  const line = new RegExp(`\\S.{0,${LINE_WIDTH - indent.length - 1}}(?= |$)|\\S+`, 'gm');
  return (text.match(line) ?? []).map((part) => indent + part.trimEnd());
}
