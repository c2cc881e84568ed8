import { usage, type Command } from '../command-line.ts';
import { formatCompletion, SHELLS } from '../completion.ts';
import { printText } from '../output/print.ts';

/** Creates `undermoon completion`. `listCommands` returns all commands, including this one. */
export function createCompletionCommand(listCommands: () => Promise<Command[]>): Command {
  return {
    name: 'completion',
    args: [SHELLS.join('|')],
    summary: 'Print a shell completion script.',
    details: 'To enable completion, add the example for your shell to its startup file.',
    flags: [],
    examples: [
      'eval "$(undermoon completion bash)"',
      'source <(undermoon completion zsh)',
      'undermoon completion fish | source',
    ],
    run: async ({ args: [name] }) => {
      const shell = SHELLS.find((each) => each === name);
      if (shell === undefined) {
        throw usage(`completion: expected ${SHELLS.join(', ')}, got ${JSON.stringify(name)}`);
      }
      printText(formatCompletion(shell, await listCommands()));
      return 0;
    },
  };
}
