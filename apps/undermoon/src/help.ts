import { cac } from 'cac';

import { COMMON_FLAGS, formatUsage, type Command, type Flag, type Topic } from './command-line.ts';

type Program = ReturnType<typeof cac>;

/** Prints the help text of one command, of a group of commands, or of the whole program. */
export function printHelp(commands: readonly Command[], topic: Topic, version: string): void {
  const cli = cac('undermoon');
  cli.globalCommand.versionNumber = version;
  cli.globalCommand.helpCallback = (sections) =>
    [
      ...sections.slice(0, 1),
      ...buildAboutSections(topic),
      ...sections.slice(1).filter(({ title }) => title?.startsWith('For more info') !== true),
    ].map((section) => ({ ...section, body: section.body.replaceAll(/ +$/gm, '') }));
  if (topic === null) describeList(cli, commands, null);
  else if (typeof topic === 'string') describeList(cli, filterCommands(topic, commands), topic);
  else describeCommand(cli, topic);
  cli.outputHelp();
}

/** Returns the commands of a group. */
function filterCommands(group: string, commands: readonly Command[]): readonly Command[] {
  return commands.filter(({ name }) => name.startsWith(`${group} `));
}

function buildAboutSections(topic: Topic): { body: string }[] {
  if (topic === null || typeof topic === 'string') return [];
  const { summary, details } = topic;
  return [{ body: details === undefined ? summary : `${summary}\n${details}` }];
}

function describeList(cli: Program, commands: readonly Command[], group: string | null): void {
  if (group !== null) cli.usage(`${group} <command> [options]`);
  for (const command of commands) cli.command(formatUsage(command), command.summary);
  for (const flag of findSharedFlags(commands)) cli.option(formatFlag(flag), flag.doc);
  for (const flag of COMMON_FLAGS) {
    // `--version` is only listed on the top-level help page.
    if (group === null || flag.name !== 'version') cli.option(formatFlag(flag), flag.doc);
  }
  for (const { examples } of commands) cli.example(`  $ ${examples[0] ?? ''}`);
}

// Flags that only some commands accept are listed on those commands' own help pages.
function findSharedFlags(commands: readonly Command[]): readonly Flag[] {
  const [first, ...others] = commands;
  return (first?.flags ?? []).filter((flag) => others.every(({ flags }) => flags.includes(flag)));
}

function describeCommand(cli: Program, command: Command): void {
  for (const flag of COMMON_FLAGS) cli.option(formatFlag(flag), flag.doc);
  const entry = cli.command(formatUsage(command), command.summary);
  for (const flag of command.flags) entry.option(formatFlag(flag), flag.doc);
  for (const example of command.examples) entry.example(`  $ ${example}`);
  cli.matchedCommand = entry;
}

function formatFlag({ name, short, value }: Flag): string {
  return `${short === undefined ? '' : `-${short}, `}--${name}${value === undefined ? '' : ` <${value}>`}`;
}
