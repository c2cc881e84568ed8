/** What docs/guides/machines.md tells to do. */
export interface Guide {
  /** The files to write, by their paths. */
  readonly files: ReadonlyMap<string, string>;
  /** The lines of its shell commands, by the heading that they stand under. */
  readonly commands: ReadonlyMap<string, readonly string[]>;
}

const PART =
  /^## (?<heading>.+)$|^(?:`(?<file>\/[^`\n]+)`\n\n)?```(?<kind>\w+)\n(?<text>[^]*?)^```$/gm;

/** Reads the page. A block of a file follows the line with its path. */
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
