// Tells the proxies of a master's replicas which keys are about to change. A notice is a message that the master
// replicates, and a write is sent only once the master has executed its notice (notice-first). Nothing of this happens
// unless a read lease is out. See docs/design/local-reads.md.
import { encodeCommand } from '@undermoon/resp';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { KeyMarks } from '../event-loop/key-marks.ts';
import { type PermitView, readUptimeMs } from '../event-loop/server-permits.ts';
import { ALL_KEYS, encodeHashes, NOTICE_CHANNEL } from '../protocol/notice.ts';
import type { BackendConnection } from './backend-connection.ts';
import type { NoticeSource } from './connection-gate.ts';
import { OWN_CONNECTION, type PublisherOptions } from './receipt-publisher.ts';
import { checkDeadline } from './reply-deadline.ts';
import { sendOnce } from './reply-text.ts';

const RETRY_MS = 10;
/** After a notice has failed, no lease is granted for this long, so that the writes can go on without notices. */
const REFUSAL_MS = 1000;
/** A notice for more keys stands for all. */
const KEYS_MAX = 16_384;

/** Publishes the notices of one event loop on one master. */
export class WriteNotices implements NoticeSource {
  /** True if the last notice has succeeded. */
  isWorking = false;
  readonly #loop: DataLoop;
  readonly #permit: PermitView;
  readonly #marks: KeyMarks;
  readonly #options: PublisherOptions;
  #connection: BackendConnection | null = null;
  #isDestroyed = false;

  constructor(loop: DataLoop, permit: PermitView, marks: KeyMarks, options: PublisherOptions) {
    this.#loop = loop;
    this.#permit = permit;
    this.#marks = marks;
    this.#options = options;
  }

  get hasReaders(): boolean {
    return this.#permit.hasReaders;
  }

  announce(hashes: readonly number[], callback: () => void): void {
    this.#publish(hashes, (isDone) => {
      if (isDone) return callback();
      this.#permit.refuseReadersUntil(readUptimeMs() + REFUSAL_MS);
      this.#loop.clock.after(RETRY_MS, () =>
        this.hasReaders && !this.#isDestroyed ? this.announce(hashes, callback) : callback(),
      );
    });
  }

  probe(): void {
    if ((this.#connection?.pending ?? 0) === 0) this.#publish([], () => undefined);
  }

  /** Makes one attempt. Only a failure may be reported during the call. */
  #publish(hashes: readonly number[], callback: (isDone: boolean) => void): void {
    const isForAll = hashes.length > KEYS_MAX || hashes.includes(this.#marks.everyKey);
    const payload = encodeHashes(isForAll ? [ALL_KEYS] : hashes);
    const connection = (this.#connection ??= this.#options.connect(OWN_CONNECTION));
    const onReply = (reply: string | null): void =>
      callback((this.isWorking = reply?.startsWith(':') === true));
    if (sendOnce(connection, encodeCommand(['SPUBLISH', NOTICE_CHANNEL, payload]), onReply))
      connection.flushTurn();
    else onReply(null);
  }

  tick(isMaster: boolean): void {
    if (this.#connection === null) return;
    if (isMaster || this.hasReaders) checkDeadline(this.#connection);
    else this.#close();
  }

  destroy(): void {
    this.#isDestroyed = true;
    this.#close();
  }

  #close(): void {
    const connection = this.#connection;
    this.#connection = null;
    this.isWorking = false;
    connection?.destroy();
  }
}
