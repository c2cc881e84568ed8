import { COMMON_FLAGS } from '@undermoon/settings/cli';

import { listSubcommands, type Command, type Flag } from './command-line.ts';

/** The shells that `formatCompletion` supports. */
export const SHELLS = ['bash', 'zsh', 'fish'] as const;

interface Candidate {
  readonly word: string;
  readonly doc: string;
}

/** What can follow a sequence of words, such as `cluster` or `cluster scale`. */
interface Level {
  readonly path: string;
  /** Subcommands, or the choices of the first argument. */
  readonly words: readonly Candidate[];
  readonly flags: readonly Flag[];
}

/** Generates a completion script for commands, subcommands and flags, and for the file names that flags take. */
export function formatCompletion(
  shell: (typeof SHELLS)[number],
  commands: readonly Command[],
): string {
  return { bash: formatBash, zsh: formatZsh, fish: formatFish }[shell](listLevels(commands));
}

function listLevels(commands: readonly Command[]): Level[] {
  const describeLevel = (path: string): Level[] => {
    const command = commands.find(({ name }) => name === path);
    if (command !== undefined) {
      const [first = ''] = command.args;
      const words = first.includes('|') ? first.split('|').map((word) => ({ word, doc: '' })) : [];
      return [{ path, words, flags: [...command.flags, ...COMMON_FLAGS] }];
    }
    const words = listSubcommands(commands, path).map((word) => {
      const name = `${path} ${word}`.trim();
      const doc = commands.find((each) => each.name === name)?.summary ?? `The ${word} commands.`;
      return { word, name, doc };
    });
    // The scripts take the first level that matches, so a group follows its members.
    return [
      ...words.flatMap(({ name }) => describeLevel(name)),
      { path, words, flags: COMMON_FLAGS },
    ];
  };
  return describeLevel('');
}

function quote(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/** Cuts a description after its first clause. */
function shorten(doc: string): string {
  return doc.replace(/(?:[.;:](?: |$)| \().*/s, '');
}

/**
 * Formats a `case` statement, which works in bash and zsh. `$line` has the words before the cursor, each followed by a
 * space. It sets `candidates`, the flags that take a value, and those that take a path.
 */
function formatCases(levels: readonly Level[], format: (candidate: Candidate) => string): string {
  const list = (candidates: readonly Candidate[]): string =>
    `(${candidates.map((candidate) => quote(format(candidate))).join(' ')})`;
  const cases = levels.map(({ path, words, flags }) => {
    const prefix = quote(path === '' ? '' : `${path} `);
    const join = (matches: (value: string | undefined) => boolean): string =>
      `' ${flags.flatMap(({ name, value }) => (matches(value) ? `--${name} ` : [])).join('')}'`;
    return [
      `    ${prefix}*)`,
      `      flags=${list(flags.map(({ name, doc }) => ({ word: `--${name}`, doc })))}`,
      `      valued=${join((value) => value !== undefined)} paths=${join((value) => value === 'path')}`,
      ...(words.length === 0 ? [] : [`      [[ $line == ${prefix} ]] && choices=${list(words)}`]),
      '      ;;',
    ].join('\n');
  });
  return ['  case $line in', ...cases, '  esac'].join('\n');
}

function formatBash(levels: readonly Level[]): string {
  return `_undermoon() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD - 1]}
  local line='' valued paths word choices=() flags=()
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do line+="$word "; done
  line=\${line#help }
${formatCases(levels, ({ word }) => word)}
  COMPREPLY=()
  if [[ $paths == *" $previous "* ]]; then
    compopt -o default 2>/dev/null
  elif [[ $valued == *" $previous "* ]]; then
    return 0
  elif [[ $current == -* ]]; then
    COMPREPLY=($(compgen -W "\${flags[*]}" -- "$current"))
  else
    COMPREPLY=($(compgen -W "\${choices[*]}" -- "$current"))
  fi
  return 0
}
complete -F _undermoon undermoon`;
}

function formatZsh(levels: readonly Level[]): string {
  return `#compdef undermoon
_undermoon() {
  local previous=\${words[CURRENT - 1]} line='' valued paths word
  local -a choices flags
  for word in \${words[2,CURRENT-1]}; do line+="$word "; done
  line=\${line#help }
${formatCases(levels, ({ word, doc }) => (doc === '' ? word : `${word}:${shorten(doc)}`))}
  if [[ $paths == *" $previous "* ]]; then
    _files
  elif [[ $valued == *" $previous "* ]]; then
    return 1
  elif [[ $PREFIX == -* ]]; then
    _describe option flags
  else
    _describe command choices
  fi
}
if [[ $funcstack[1] == _undermoon ]]; then _undermoon "$@"; else compdef _undermoon undermoon; fi`;
}

function formatFish(levels: readonly Level[]): string {
  const lines = levels.flatMap(({ path, words, flags }) => {
    const when = (pattern: string): string =>
      `complete -c undermoon -n ${quote(`__undermoon_after "${pattern}"`)}`;
    const own = path === '' ? flags : flags.filter((flag) => !COMMON_FLAGS.includes(flag));
    const prefix = path === '' ? '' : `${path} `;
    return [
      ...words.map(({ word, doc }) => `${when(prefix)} -a ${word} -d ${quote(shorten(doc))}`),
      ...own.map(({ name, value, doc }) => {
        const argument = value === 'path' ? ' -rF' : ' -x';
        return `${when(`${prefix}*`)} -l ${name}${value === undefined ? '' : argument} -d ${quote(shorten(doc))}`;
      }),
    ];
  });
  return `function __undermoon_after
  set -l line (string join ' ' -- (commandline -opc) '' | string replace -r '^\\S+ (help )?' '')
  string match -q -- $argv[1] "$line"
end
complete -c undermoon -f
${lines.join('\n')}`;
}
