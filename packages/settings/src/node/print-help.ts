import { cac } from 'cac';

import type { Program } from '../definition.ts';
import { flagsByGroup } from '../help.ts';

const LINE_WIDTH = 100;
const FOOTER = [
  {
    title: 'Sources',
    body: '  Precedence, highest first: flags, UNDERMOON_<KEY> variables, the configuration file, defaults.',
  },
  {
    title: 'Exit codes',
    body: '  0 clean shutdown; 1 startup or runtime failure; 2 invalid flags or settings',
  },
];

/** Prints `name/version platform node-version` on stdout. */
export function printVersion(program: Program, version: string): void {
  cac(program.name).version(version).outputVersion();
}

/** Prints the help text on stdout: every flag with its default, by group. */
export function printHelp(program: Program, version: string): void {
  const groups = [...flagsByGroup(program)];
  const cli = cac(program.name).usage('[file.toml] [flags]');
  for (const { flag, doc } of groups.flatMap(([, flags]) => flags)) cli.option(flag, doc);
  cli.globalCommand.versionNumber = version;
  cli.globalCommand.helpCallback = ([heading, usage, options]) => {
    // cac lists all options in one section, one line each and in order.
    const lines = (options?.body ?? '').split('\n').map(wrapDescription);
    return [
      { body: `${heading?.body}\n${program.summary}` },
      { title: 'Usage', body: usage?.body ?? '' },
      ...groups.map(([title, flags]) => ({
        title,
        body: lines.splice(0, flags.length).join('\n'),
      })),
      ...FOOTER,
    ];
  };
  cli.outputHelp();
}

/** Wraps the description of an option within its column. */
function wrapDescription(line: string): string {
  const [flagColumn = ''] = /^ {2}.*? {2,}/.exec(line) ?? [];
  const width = LINE_WIDTH - flagColumn.length;
  const rows =
    line.slice(flagColumn.length).match(new RegExp(`\\S.{0,${width - 1}}(?= |$)|\\S+`, 'g')) ?? [];
  return flagColumn + rows.map((row) => row.trimEnd()).join(`\n${' '.repeat(flagColumn.length)}`);
}
