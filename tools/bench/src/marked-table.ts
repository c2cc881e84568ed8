import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Machine } from './machine.ts';
import { REPOSITORY } from './programs.ts';
import { renderMarkdown } from './render.ts';
import type { Section } from './report.ts';

/** Replaces the table between the `name` marker comments in a page under docs/. */
export function writeMarkedTable(
  page: string,
  name: string,
  { date, machine, section }: { date: string; machine: Machine; section: Section },
): void {
  const file = path.join(REPOSITORY, 'docs', page);
  const text = readFileSync(file, 'utf8');
  const begin = `<!-- ${name} -->`;
  const [from, to] = [text.indexOf(begin), text.indexOf(`<!-- end of ${name} -->`)];
  if (from < 0 || to < from) throw new Error(`${file} has no markers for the table "${name}"`);
  const { cpu, cores, kernel } = machine;
  const about = `Measured on ${date.slice(0, 10)}: ${cpu}, ${cores} cores, Linux ${kernel}.`;
  const table = `${begin}\n\n${renderMarkdown([section])}\n${about}\n\n`;
  writeFileSync(file, text.slice(0, from) + table + text.slice(to));
}
