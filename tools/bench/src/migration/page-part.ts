const BEGIN = '<!-- bench migration -->';
const END = '<!-- end of bench migration -->';

/** Returns the `bench migration` section of docs/internals/benchmarks.md, or an empty string if there is none. */
export function extractMigrationPart(page: string): string {
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)];
  return from < 0 || to < from ? '' : page.slice(from + BEGIN.length, to).trim();
}

/** Replaces the migration section of the page, or appends it if there is none. */
export function withMigrationPart(page: string, part: string): string {
  if (part === '') return page;
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)];
  const [before, after] =
    from < 0 || to < from
      ? [`${page.trimEnd()}\n\n`, '']
      : [page.slice(0, from), page.slice(to + END.length)];
  return `${before}${BEGIN}\n\n${part.trim()}\n\n${END}${after === '' ? '\n' : after}`;
}
