/** How far one phase of a long operation has come. */
export interface Progress {
  readonly phase: 'snapshot' | 'replay' | 'import' | 'verify' | 'search';
  readonly doneBytes: number;
  /** May be an estimate that changes. */
  readonly totalBytes: number;
}
