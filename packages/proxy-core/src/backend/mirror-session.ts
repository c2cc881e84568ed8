/** The state of the mirrored users on one socket. See `mirrored-users.ts`. */
export class MirrorSession {
  /** The mirrors that the server has confirmed. */
  readonly confirmed: WeakSet<object> = new WeakSet();
  /** Set while the last commands of the unwritten batch run as a mirror. */
  login: MirrorLogin | null = null;

  /** Switches back to the proxy's own user. Must be called before a command is added, and before a batch is written. */
  leave(): void {
    const { login } = this;
    if (login === null) return;
    this.login = null;
    login.leave();
  }
}

export interface MirrorLogin {
  readonly mirror: object;
  leave(): void;
}
