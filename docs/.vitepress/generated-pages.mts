// Pages of the site whose text lives outside docs/: the READMEs and the CLI's help. Git ignores the generated files.
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

export const DOCS_DIR = fileURLToPath(new URL('..', import.meta.url));
export const ROOT_DIR = path.resolve(DOCS_DIR, '..');

const COMMANDS_INTRO = `# All commands

This page shows every command of \`undermoon\` with all its options, as \`undermoon <command> --help-all\` prints them.
For environment variables, exit codes and JSON output, see [undermoon](undermoon.md).`;

interface ReadmePage {
  /** The name of the app's or package's folder. */
  readonly name: string;
  /** The absolute path of the README. */
  readonly source: string;
  /** The path of its copy, relative to docs/. */
  readonly page: string;
}

/** Replaces `docs/<section>` with a page for the README of each project in a folder of the repository. */
export function copyReadmes(folder: string, section: string): ReadmePage[] {
  rmSync(path.join(DOCS_DIR, section), { recursive: true, force: true });
  mkdirSync(path.join(DOCS_DIR, section));
  return readdirSync(path.join(ROOT_DIR, folder), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => {
      const source = path.join(ROOT_DIR, folder, name, 'README.md');
      const page = `${section}/${name}.md`;
      copyFileSync(source, path.join(DOCS_DIR, page));
      return { name, source, page };
    });
}

/** Writes the full help of every command to a page. It runs the CLI's sources, so it needs no build. */
export function writeCommandsPage(page: string): void {
  const args = ['--conditions=@undermoon/source', 'src/render-help.ts'];
  const cwd = path.join(ROOT_DIR, 'apps/undermoon');
  const helpPages: [lines: string[], text: string][] = JSON.parse(
    execFileSync(process.execPath, args, { cwd, encoding: 'utf8' }),
  );
  const sections = helpPages.flatMap(([[line = ''], text]) => {
    const command = /^(.+) --help-all$/.exec(line)?.[1];
    if (command === undefined) return [];
    const help = text.replace(/^.*\{version\}.*/, '').trim();
    return `${command.includes(' ') ? '###' : '##'} ${command}\n\n\`\`\`text\n${help}\n\`\`\``;
  });
  writeFileSync(path.join(DOCS_DIR, page), [COMMANDS_INTRO, ...sections].join('\n\n'));
}
