/** A client whose command processing can be suspended. */
export interface Waiting {
  /** True while a command is waiting for CLIENT PAUSE to end. */
  readonly isPaused: boolean;
  /** True if more commands may run now. */
  readonly isAccepting: boolean;
  /**
   * To park a client is to suspend it before its current command, which is dispatched again after `unpark`. Commands
   * already in flight are unaffected.
   */
  park(): void;
  /**
   * Sets an action for `unpark` to run before it resumes processing input.
   * @param command The command that the action resumes. A disconnect cancels it if it is a blocking one.
   */
  whenUnparked(action: () => void, command?: Buffer): void;
  /** Resumes processing. During a dispatch, even this client's own, that happens once the dispatch has returned. */
  unpark(): void;
  /**
   * Suspends processing until `release`, which runs `action` and resumes. Input is still read to detect a
   * disconnect.
   */
  pause(action: () => void): void;
  release(): void;
}
