/** The stable `code` of a `MachineError`. */
export type MachineErrorCode =
  /** An option is unknown or malformed. */
  | 'INVALID_OPTION'
  /** The machine is not ready. The message lists every unmet requirement with its fix. */
  | 'REQUIREMENTS'
  /** The token is malformed, expired or revoked, or no broker has the CA that it names. */
  | 'TOKEN'
  /** The request conflicts with the state of the machine or the cluster. The message says how. */
  | 'REFUSED'
  /** The operation has done what it can. The message says what has to happen on other machines before it is repeated. */
  | 'UNFINISHED'
  /** A step failed or timed out. The operation can be repeated. */
  | 'FAILED';

/** An expected failure of a machine operation. Branch on `code`; the message may change. */
export class MachineError extends Error {
  readonly code: MachineErrorCode;

  constructor(code: MachineErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'MachineError';
    this.code = code;
  }
}

/** Throws a `MachineError` with the code `REFUSED`. */
export function refuse(message: string): never {
  throw new MachineError('REFUSED', message);
}
