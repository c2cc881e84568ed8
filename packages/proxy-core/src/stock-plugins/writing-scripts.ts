/** The commands that run a script that may write. They are not in the category `@write`. */
export const WRITING_SCRIPTS: ReadonlySet<string> = new Set(['eval', 'evalsha', 'fcall']);
