import type { Section } from './report.ts';

/** Renders tables as Markdown. The columns are aligned, so they also read well on a terminal. */
export function renderMarkdown(sections: readonly Section[]): string {
  return sections.map(renderSection).join('\n');
}

function renderSection({ title, head, rows }: Section): string {
  const widths = head.map((name, column) =>
    Math.max(3, name.length, ...rows.map((row) => row[column]?.length ?? 0)),
  );
  const lines = [head, widths.map((width) => '-'.repeat(width)), ...rows].map(
    (cells) =>
      `| ${widths.map((width, column) => (cells[column] ?? '').padEnd(width)).join(' | ')} |`,
  );
  return `## ${title}\n\n${lines.join('\n')}\n`;
}
