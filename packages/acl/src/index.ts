/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export type { DiscoveredCommandInfo } from './command-access.ts';
export { formatDefinition } from './definition.ts';
export type { CommandRule, Selector, SelectorDescription, UserDefinition } from './definition.ts';
export type { AclDenial } from './denial.ts';
export { applyRules, parseDefinition } from './rules.ts';
export { compileUser } from './user.ts';
export type { AclUser } from './user.ts';
