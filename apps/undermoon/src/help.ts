import { COMMON_FLAGS, formatUsage, type HelpPage } from '@undermoon/settings/cli';

import { listSubcommands, type Command, type Topic } from './command-line.ts';
import { JSON_FIELDS } from './json-fields.ts';

const FIRST_STEPS = ['undermoon up', 'undermoon help cluster scale'];

/** Builds the help page of one command, of a group of commands, or of the whole program. */
export function buildHelp(all: readonly Command[], topic: Topic, isFull: boolean): HelpPage {
  const listed = all.filter(({ isAdvanced }) => isFull || !isAdvanced);
  const page = describeTopic(listed, topic, isFull);
  const flags = page.flags.filter(({ isAdvanced }) => isFull || !isAdvanced);
  if (flags.length < page.flags.length)
    flags.push({
      name: 'help-all',
      doc: 'Also show rarely used options, such as those for tokens and TLS',
    });
  return { ...page, usage: `${page.usage} [options]`, flags };
}

function describeTopic(all: readonly Command[], topic: Topic, isFull: boolean): HelpPage {
  if (topic === null) {
    return {
      description: 'Runs and manages Redis clusters.',
      usage: '<command>',
      commands: isFull ? all.map(toEntry) : summarizeGroups(all, ''),
      flags: COMMON_FLAGS,
      examples: FIRST_STEPS,
    };
  }
  if (typeof topic !== 'string') {
    const { summary, details = '', flags, examples } = topic;
    const fields = JSON_FIELDS[topic.name];
    const note = topic.args[0] === '[cluster]' ? ' The only cluster need not be named.' : '';
    return {
      description: `${summary}\n${(details + note).trim()}`,
      usage: formatUsage(topic),
      flags,
      examples,
      ...(isFull && fields !== undefined && { notes: `With --json, it prints ${fields}.` }),
    };
  }
  const members = all.filter(({ name }) => name.startsWith(`${topic} `));
  return {
    description: '',
    usage: `${topic} <command>`,
    commands: summarizeGroups(all, topic),
    // Flags that only some commands accept are listed on those commands' own help pages.
    flags:
      members[0]?.flags.filter((flag) => members.every(({ flags }) => flags.includes(flag))) ?? [],
    examples: members.flatMap(({ examples }) => examples.slice(0, 1)),
  };
}

function toEntry(command: Command): [string, string] {
  return [formatUsage(command), command.summary];
}

/** Lists the commands of a group, with one entry for each group within it. */
function summarizeGroups(all: readonly Command[], group: string): [string, string][] {
  return listSubcommands(all, group).map((word) => {
    const name = `${group} ${word}`.trim();
    const command = all.find((each) => each.name === name);
    if (command === undefined) return [`${name} <command>`, listSubcommands(all, name).join(', ')];
    return group === '' ? [name, command.summary] : toEntry(command);
  });
}
