export type { DiscoveredCommandInfo } from './command-access.ts';
export { isCategory, isDiscoverableCommand } from './command-names.ts';
export { describeFlags, describeSelector, formatDefinition } from './definition.ts';
export type { CommandRule, Selector, SelectorDescription, UserDefinition } from './definition.ts';
export { formatDenial } from './denial.ts';
export type { AclDenial } from './denial.ts';
export { applyRules, hashPassword, parseDefinition, validateUserName } from './rules.ts';
export { compileUser } from './user.ts';
export type { AclUser } from './user.ts';
