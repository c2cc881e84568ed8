// One event loop's use of one local replica: it sends the reads in their order, and keeps a lease while there are any.
import { Buffer } from 'node:buffer';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { toServerDatabase } from '@undermoon/slots/internal';
import { sendOnce } from '../../backend/reply-text.ts';
import type { TurnFlush } from '../../event-loop/turn-flush.ts';
import { Block } from '../../protocol/block-pool.ts';
import { encodeHashes, parseGrant } from '../../protocol/notice.ts';
import type { ProxyContext } from '../../request/context.ts';
import { LOCAL_READS_MARKED, LOCAL_READS_UNAVAILABLE } from '../../stats/loop-counters.ts';
import { CopyConnection, type CopyListener, type CopyOptions } from './copy-connection.ts';
import { CopyLease, type Instant } from './copy-lease.ts';
import type { LocalRead } from './local-read.ts';

/** The time between two requests for a lease: usually, and at least, which is for keys that are marked. */
const RENEWAL_MS = 100;
const RENEWAL_MS_MIN = 10;
/** The lease and the connection are given up this long after the last read. */
const IDLE_MS = 10_000;
const RECONNECT_MS = 1000;
/** A replica that is silent for this long gets no more reads, and the master gets those in flight. */
const SILENT_MS = 300;
/** The number of reads that probe for a miss after the last one that was. */
const PROBING_READS = 1000;
const INFO = encodeCommand(['INFO', 'replication', 'keyspace']);
const SELECT_BYTES_MAX = 32;

/** What the replica has yet to answer: a read, or one of this object's own commands with the handler of its reply. */
type Pending = LocalRead | ((reply: string) => void);

export class LocalCopy implements CopyListener, TurnFlush {
  readonly address: NodeAddress;
  /** One of its slots, by which the master's proxy is found. */
  slot = 0;
  readonly #context: ProxyContext;
  readonly #options: CopyOptions;
  #connection: CopyConnection | null = null;
  /** Both are set once the connection is ready. */
  #lease: CopyLease | null = null;
  #runId = '';
  #database = 0;
  #unsent: LocalRead[] = [];
  /** The entries from `#answeredCount` on are pending. */
  #sent: Pending[] = [];
  #answeredCount = 0;
  /** `#lease` if it was valid when the frames that are being handled had arrived. */
  #validLease: CopyLease | null = null;
  #probingCount = PROBING_READS;
  #isRenewing = false;
  /** The monotonic time of the last request. */
  #requestedMs = -Infinity;
  #cancelRenewal: (() => void) | null = null;
  /** These are in `DataLoop.runningMs`. */
  #wantedMs = 0;
  #heardMs = 0;
  #connectsAtMs = 0;
  #problem = '';

  /** @param context That of the standalone port. */
  constructor(context: ProxyContext, address: NodeAddress, options: CopyOptions) {
    this.#context = context;
    this.address = address;
    this.#options = options;
  }

  /** Gets a lease, or keeps it. */
  want(): void {
    this.#wantedMs = this.#context.loop.runningMs;
    if (this.#connection === null) this.#connect();
  }

  /** Returns the lease if it is valid now. */
  findLease(): CopyLease | null {
    const { clock, table } = this.#context;
    const lease = this.#lease;
    const isValid = lease?.epoch === table.epoch && lease.isValid(clock.monotonicMs(), clock.now());
    return isValid ? lease : null;
  }

  /** Queues a read. Without a connection, it is repeated at the end of the turn. */
  add(read: LocalRead): void {
    this.#context.loop.requests.add(this.#unsent.length === 0 ? this : null);
    this.#unsent.push(read);
  }

  /** Renews the lease early, which clears the marks that have ended at the master. */
  hurry(): void {
    if (this.#context.clock.monotonicMs() - this.#requestedMs >= RENEWAL_MS_MIN) this.#renew();
  }

  flushTurn(): void {
    const reads = this.#unsent;
    this.#unsent = [];
    if (this.#lease === null) return this.#repeatAll(reads);
    let size = 0;
    for (let i = 0; i < reads.length; i++) size += reads[i]!.size + SELECT_BYTES_MAX;
    const out = new Block(Buffer.allocUnsafe(size));
    for (let i = 0; i < reads.length; i++) {
      const read = reads[i]!;
      if (read.binding.database !== this.#database) this.#select(out, read.binding.database);
      read.encode(out, this.#probingCount > 0);
      this.#expect(read);
    }
    if (size > 0) this.#connection?.write(out.bytes.subarray(0, out.end));
  }

  tick(): void {
    const { runningMs } = this.#context.loop;
    if (this.#connection === null) return;
    const isAwaited = this.#lease === null || this.#answeredCount < this.#sent.length;
    const limitMs = this.#lease === null ? this.#options.connectTimeoutMs : SILENT_MS;
    if (isAwaited && runningMs - this.#heardMs >= limitMs) this.close('it does not reply');
    else if (runningMs - this.#wantedMs >= IDLE_MS) this.close('');
  }

  /** @param problem Empty if there is none. */
  close(problem: string): void {
    this.#connection?.close(problem);
  }

  onReady(runId: string): void {
    this.#runId = runId;
    this.#database = 0;
    this.#lease = new CopyLease(this.#context.loop.permits.watch(this.address));
    this.#renew();
  }

  onNotice(hash: number): void {
    this.#lease?.marks.add(hash);
  }

  beforeFrames(): void {
    this.#heardMs = this.#context.loop.runningMs;
    this.#validLease = this.findLease();
  }

  onReply(bytes: Buffer, start: number, end: number): void {
    const pending = this.#sent[this.#answeredCount];
    if (pending === undefined) return this.close('it has sent an unexpected reply');
    if (typeof pending === 'function') {
      this.#answeredCount++;
      return pending(bytes.toString('latin1', start, end));
    }
    if (!pending.isLast(bytes, start, end)) return;
    this.#answeredCount++;
    if (pending.finish(this.#validLease, bytes, start) === LOCAL_READS_MARKED) this.hurry();
    this.#probingCount = pending.isMiss ? PROBING_READS : Math.max(0, this.#probingCount - 1);
  }

  afterFrames(): void {
    if (2 * this.#answeredCount >= this.#sent.length) {
      this.#sent = this.#sent.slice(this.#answeredCount);
      this.#answeredCount = 0;
    }
    this.#context.loop.output.flush();
  }

  // Cold path: once per connection.
  onLost(problem: string, isTooLarge: boolean): void {
    const { loop } = this.#context;
    const lost = this.#sent.slice(this.#answeredCount).filter((each) => typeof each !== 'function');
    this.#connection = this.#lease = this.#validLease = null;
    this.#sent = [];
    this.#answeredCount = 0;
    this.#isRenewing = false;
    this.#cancelRenewal?.();
    this.#connectsAtMs = problem === '' || isTooLarge ? 0 : loop.runningMs + RECONNECT_MS;
    if (isTooLarge) lost[0]?.client.session.localReads.pause(loop.runningMs);
    else if (problem !== '') this.#report(problem);
    if (lost.length > 0 && this.#unsent.length === 0) loop.requests.add(this);
    this.#unsent = [...lost, ...this.#unsent];
  }

  // Cold path: only without a connection.
  #repeatAll(reads: readonly LocalRead[]): void {
    for (const read of reads) read.repeat(LOCAL_READS_UNAVAILABLE);
  }

  #expect(pending: Pending): void {
    if (this.#answeredCount === this.#sent.length) this.#heardMs = this.#context.loop.runningMs;
    this.#sent.push(pending);
  }

  // Cold path: only for clients in different databases.
  #select(out: Block, database: number): void {
    const command = encodeCommand(['SELECT', `${toServerDatabase(database)}`]);
    out.append(command, 0, command.length);
    this.#database = database;
    this.#expect((reply) => reply.startsWith('+') || this.close('it has refused a database'));
  }

  #connect(): void {
    const { loop } = this.#context;
    if (this.#unsent.length > 0 || loop.runningMs < this.#connectsAtMs) return;
    this.#heardMs = loop.runningMs;
    this.#connection = new CopyConnection(loop, this.address, this, this.#options);
  }

  #readClocks(): Instant {
    const { clock } = this.#context;
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.now() };
  }

  // Cold path: ten times per second, or a hundred while marked keys are read.
  #renew(): void {
    const { table, groups, dedicated, clock } = this.#context;
    const lease = this.#lease;
    if (lease === null || this.#isRenewing) return;
    const request = lease.begin(this.#readClocks(), table.epoch);
    this.#isRenewing = true;
    this.#requestedMs = request.sentAt.monotonicMs;
    this.#cancelRenewal?.();
    const end = (): void => {
      const delayMs = Math.max(0, this.#requestedMs + RENEWAL_MS - clock.monotonicMs());
      this.#isRenewing = false;
      this.#cancelRenewal = clock.after(delayMs, () => this.#renew());
    };
    const onGrant = (reply: string | null): void => {
      if (lease !== this.#lease) return;
      const grant = parseGrant(reply ?? '');
      if (grant === null) return end();
      this.#expect((info) => {
        if (!lease.apply(request, grant, info, this.#readClocks()))
          return this.close('it is not linked to its master');
        this.#problem = '';
        this.beforeFrames();
        end();
      });
      this.#connection?.write(INFO);
    };
    const proxy = groups[table.slots[this.slot] ?? -1];
    const fields = [`${this.slot}`, this.address, this.#runId, `${request.epoch}`];
    const command = encodeCommand(['UMCTL', 'READLEASE', ...fields, encodeHashes(request.hashes)]);
    if (proxy?.isProxy !== true || !sendOnce(dedicated.control(proxy.address), command, onGrant))
      end();
  }

  #report(problem: string): void {
    const fields = { replica: this.address, problem };
    if (problem !== this.#problem)
      this.#context.logger.warn(fields, 'a replica cannot serve local reads');
    this.#problem = problem;
  }
}
