/** The stable `code` of a `SettingsError`. */
export type SettingsErrorCode =
  | 'UNKNOWN_FLAG'
  | 'MISSING_FLAG_VALUE'
  | 'REPEATED_FLAG'
  | 'UNEXPECTED_ARGUMENT'
  | 'FILE_NOT_FOUND'
  | 'FILE_UNREADABLE'
  | 'INVALID_TOML'
  | 'INVALID_VALUE';

/** One validation problem. `text` names the key and its source, with secrets masked. */
export interface SettingsProblem {
  readonly code: SettingsErrorCode;
  readonly text: string;
}

/** An invalid command line or configuration. The message has one line per entry of `problems`, which is never empty. */
export class SettingsError extends Error {
  override readonly name = 'SettingsError';
  /** The code of the first problem. */
  readonly code: SettingsErrorCode;
  readonly problems: readonly SettingsProblem[];

  constructor(first: SettingsProblem, ...others: readonly SettingsProblem[]) {
    super([first, ...others].map((problem) => problem.text).join('\n'));
    this.code = first.code;
    this.problems = [first, ...others];
  }
}
