import { formatHelp, type HelpEntry, type HelpSection } from '@undermoon/settings';

import { COMMON_FLAGS, formatUsage, type Command, type Flag, type Topic } from './command-line.ts';

const FIRST_STEPS: readonly HelpEntry[] = [
  ['$ undermoon up', 'Start a cluster on this machine.'],
  ['$ undermoon status', 'Check it from another terminal.'],
  ['$ undermoon cluster scale demo --nodes 8', 'Scale it out.'],
  ['$ undermoon help <command>', 'See the options and examples of a command.'],
];

/** Formats the help page of one command, of a group of commands, or of the whole program. */
export function formatHelpPage(
  commands: readonly Command[],
  { topic, isFull }: { readonly topic: Topic; readonly isFull: boolean },
): string {
  if (topic === null) {
    return formatHelp([
      { entries: ['Runs and manages Redis clusters.'] },
      describeUsage('<command>'),
      { title: 'Commands', entries: isFull ? commands.map(toEntry) : summarizeGroups(commands) },
      { title: 'Options', entries: COMMON_FLAGS.map(describeFlag) },
      { title: 'Get started', entries: FIRST_STEPS },
    ]);
  }
  if (typeof topic === 'string') {
    const members = commands.filter((command) => getGroup(command) === topic);
    return formatHelp([
      describeUsage(`${topic} <command>`),
      { title: 'Commands', entries: members.map(toEntry) },
      describeOptions(findSharedFlags(members), isFull),
      describeExamples(members.flatMap(({ examples }) => examples.slice(0, 1))),
    ]);
  }
  return formatHelp([
    { entries: [topic.summary, topic.details ?? ''] },
    describeUsage(formatUsage(topic)),
    describeOptions(topic.flags, isFull),
    describeExamples(topic.examples),
  ]);
}

function getGroup({ name }: Command): string {
  return name.split(' ')[0] ?? name;
}

function toEntry(command: Command): HelpEntry {
  return [formatUsage(command), command.summary];
}

/** Lists each group of commands in one entry. */
function summarizeGroups(commands: readonly Command[]): HelpEntry[] {
  return [...new Set(commands.map(getGroup))].map((group) => {
    const members = commands.filter((command) => getGroup(command) === group);
    const single = members.find(({ name }) => name === group);
    const subcommands = members.map(({ name }) => name.slice(group.length + 1));
    return single ? [group, single.summary] : [`${group} <command>`, subcommands.join(', ')];
  });
}

// Flags that only some commands accept are listed on those commands' own help pages.
function findSharedFlags(commands: readonly Command[]): readonly Flag[] {
  const [first, ...others] = commands;
  return (first?.flags ?? []).filter((flag) => others.every(({ flags }) => flags.includes(flag)));
}

function describeUsage(usage: string): HelpSection {
  return { title: 'Usage', entries: [`$ undermoon ${usage} [options]`] };
}

function describeOptions(flags: readonly Flag[], isFull: boolean): HelpSection {
  const shown = flags.filter(({ isAdvanced = false }) => isFull || !isAdvanced);
  const entries = shown.map(describeFlag);
  if (shown.length < flags.length)
    entries.push(['--help-all', 'Also show the options for tokens and TLS']);
  return { title: 'Options', entries };
}

function describeExamples(examples: readonly string[]): HelpSection {
  return { title: 'Examples', entries: examples.map((example) => `$ ${example}`) };
}

function describeFlag({ name, short, value, doc }: Flag): HelpEntry {
  const prefix = short === undefined ? '' : `-${short}, `;
  return [`${prefix}--${name}${value === undefined ? '' : ` <${value}>`}`, doc];
}
