// The build runs this to create `help.json`, so that a help page needs none of the code of the commands.
import { printHelp } from '@undermoon/settings/cli';

import { parseCommandLine } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';
import { buildHelp } from './help.ts';

const commands = await loadCommands();
const topics = commands.flatMap(({ name }) =>
  name.split(' ').map((_, index, words) => words.slice(0, index + 1).join(' ')),
);
const pages: [lines: string[], text: string][] = [];
for (const topic of new Set(['', ...topics])) {
  const short = [`${topic} --help`, `${topic} -h`, `help ${topic}`];
  for (const forms of [short, [`${topic} --help-all`]]) {
    const lines = forms.map((form) => form.trim());
    const request = parseCommandLine(lines[0]?.split(' ') ?? [], commands, {});
    if (request.kind !== 'help') throw new Error(`"${lines[0]}" does not ask for help`);
    // Capture each page from the console, because cac can print a page but not return it.
    console.info = (text: string): void => void pages.push([lines, text]);
    printHelp('undermoon', '{version}', buildHelp(commands, request.topic, request.isFull));
  }
}
process.stdout.write(JSON.stringify(pages));
