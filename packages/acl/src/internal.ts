// For undermoon's own packages. These exports can change in any release.
export { parseAclFile } from './acl-file.ts';
export { isCategory, isDiscoverableCommand } from './command-names.ts';
export { describeFlags, describeSelector } from './definition.ts';
export { formatDenial } from './denial.ts';
export { matchesGlob } from './glob.ts';
export { hashPassword, validateUserName } from './rules.ts';
