/** An error response from the API server, or a failure to reach it. */
export class KubernetesError extends Error {
  override readonly name = 'KubernetesError';
  readonly code = 'KUBERNETES';
  /** The HTTP status code, or 0 if there was no response. */
  readonly status: number;
  /** The API's reason, such as `Conflict` or `AlreadyExists`. Without a response it is `Unreachable` or `Timeout`. */
  readonly reason: string;

  constructor(status: number, reason: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
    this.reason = reason;
  }
}
