// Every command loads this entry point before it reads its arguments, so it must stay small.
export { EXIT_CODES } from './exit-codes.ts';
export { packageVersion } from './package-version.ts';
export { COMMON_FLAGS, formatUsage, parseCommand } from './parse-command.ts';
export type { CommandSyntax, Flag, ParsedCommand, SyntaxErrors } from './parse-command.ts';
export { printHelp } from './print-help.ts';
export type { HelpPage } from './print-help.ts';
export { findTypo } from './suggest-flag.ts';
export { checkRequirements } from './requirements.ts';
export type { Requirement } from './requirements.ts';
