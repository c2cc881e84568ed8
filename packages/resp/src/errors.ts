/** The kind of protocol violation or exceeded limit. */
export type RespErrorCode =
  | 'UNKNOWN_TYPE'
  | 'INVALID_LENGTH'
  | 'INVALID_NUMBER'
  | 'INVALID_LINE'
  | 'INVALID_BULK'
  | 'BULK_TOO_LONG'
  | 'LINE_TOO_LONG'
  | 'TOO_MANY_ELEMENTS'
  | 'TOO_DEEP'
  | 'INPUT_NOT_DRAINED'
  | 'NOT_ONE_REPLY'
  | 'INVALID_REQUEST'
  | 'COMMAND_TOO_LONG';

/**
 * The peer violated the protocol or exceeded a limit; see `code`. Close the connection, because the start of the
 * next message can no longer be found.
 */
export class RespProtocolError extends Error {
  readonly code: RespErrorCode;

  constructor(code: RespErrorCode, message: string) {
    super(message);
    this.name = 'RespProtocolError';
    this.code = code;
  }
}
