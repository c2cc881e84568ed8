import { posix } from 'node:path';

/** Parts of macOS, of glibc, or of the compiler's runtime that Node.js needs too. */
const SYSTEM_LIBRARY =
  /^(?:\/usr\/lib\/|\/System\/|ld-linux|lib(?:c|m|dl|rt|pthread|gcc_s|stdc\+\+)\.so)/;
const NEEDED = /(?:^ +NEEDED|cmd LC_LOAD_DYLIB\n.*\n +name) +(\S+)/gm;
const SEARCH_PATH = /(?:^ +R(?:UN)?PATH|cmd LC_RPATH\n.*\n +path) +(\S+)/gm;
const OWN_DIRECTORY = /^(?:\$ORIGIN|@loader_path)/;

/**
 * Lists the libraries that an ELF or Mach-O binary would find neither in its package nor on every system.
 * @param file The binary, which is one of `files`. All are relative to the package.
 * @param headers Its output of `objdump -p`.
 */
export function findMissingLibraries(
  file: string,
  headers: string,
  files: readonly string[],
): string[] {
  const needed = Array.from(headers.matchAll(NEEDED), ([, name = '']) => name);
  if (needed.length === 0) throw new Error(`objdump shows no libraries for ${file}`);
  const directories = [...headers.matchAll(SEARCH_PATH)]
    .flatMap(([, list = '']) => list.split(':'))
    .filter((entry) => OWN_DIRECTORY.test(entry))
    .map((entry) => entry.replace(OWN_DIRECTORY, posix.dirname(file)));
  const isPackaged = (name: string): boolean =>
    directories.some((each) => files.includes(posix.join(each, name.replace('@rpath/', ''))));
  return needed.filter((name) => !SYSTEM_LIBRARY.test(name) && !isPackaged(name));
}
