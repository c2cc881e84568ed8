// For undermoon's own packages. These exports can change in any release.
export { omitEchoedArguments } from './resp-value.ts';
export { escapeByte, escapeBytes } from './escape-bytes.ts';
