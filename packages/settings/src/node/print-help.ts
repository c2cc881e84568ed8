import { cac } from 'cac';

/** Prints `name/version platform node-version` on stdout. */
export function printVersion(name: string, version: string): void {
  cac(name).version(version).outputVersion();
}

/** Prints a page from `formatHelp` on stdout, under the program's name and version. */
export function printHelp(name: string, version: string, page: string): void {
  cac(name)
    .version(version)
    .help(([heading]) => [{ body: `${heading?.body}\n${page.trimEnd()}` }])
    .outputHelp();
}
