const BEGIN = '<!-- bench migration -->';
const END = '<!-- end of bench migration -->';

/** What `bench migration` wrote into docs/internals/benchmarks.md; empty when it never did. */
export function migrationPartOf(page: string): string {
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)];
  return from < 0 || to < from ? '' : page.slice(from + BEGIN.length, to).trim();
}

/** The page with this part in its place, or at its end. */
export function withMigrationPart(page: string, part: string): string {
  if (part === '') return page;
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)];
  const [before, after] =
    from < 0 || to < from
      ? [`${page.trimEnd()}\n\n`, '']
      : [page.slice(0, from), page.slice(to + END.length)];
  return `${before}${BEGIN}\n\n${part.trim()}\n\n${END}${after === '' ? '\n' : after}`;
}
