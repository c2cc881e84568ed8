/** The instructions in docs/guides/machines.md. */
export interface Guide {
  /** File contents by path. */
  readonly files: ReadonlyMap<string, string>;
  /** Shell commands by section heading. */
  readonly commands: ReadonlyMap<string, readonly string[]>;
}

const PART =
  /^## (?<heading>.+)$|^(?:`(?<file>\/[^`\n]+)`\n\n)?```(?<kind>\w+)\n(?<text>[^]*?)^```$/gm;

/** Parses the guide. A code block is a file if it follows a line with its path. */
export function readGuide(page: string): Guide {
  const files = new Map<string, string>();
  const commands = new Map<string, string[]>();
  let heading = '';
  for (const { groups = {} } of page.matchAll(PART)) {
    const { file, kind, text = '' } = groups;
    if (groups['heading'] !== undefined) heading = groups['heading'];
    else if (file !== undefined) files.set(file, text);
    else if (kind === 'sh') {
      commands.set(heading, [...(commands.get(heading) ?? []), ...text.trimEnd().split('\n')]);
    } else throw new Error(`under "${heading}": a block that is neither a file nor commands`);
  }
  return { files, commands };
}

/** A block of shell commands. */
export interface Step {
  /** The level 2 heading above it. */
  readonly section: string;
  /** The text between the previous block or heading and this block. */
  readonly text: string;
  readonly script: string;
}

/** Parses a guide whose blocks are all scripts for one shell session. */
export function readSteps(page: string): Step[] {
  return page.split(/^## /m).flatMap((part) => {
    const section = part.slice(0, part.indexOf('\n'));
    return [...part.matchAll(/([^]*?)^```\w+\n([^]*?)^```$/gm)].map(
      ([, text = '', script = '']) => {
        return { section, text, script };
      },
    );
  });
}
