import { spawn, spawnSync, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { onProcessExit, until } from '@undermoon/testkit';

const TIMEOUT_MS = 30_000;
/** Large enough for all traffic of a test, so that nothing is dropped while tcpdump waits for the CPU. */
const BUFFER_KILOBYTES = 131_072;
const FLAGS = ['--relinquish-privileges', 'root', '-n'];

/** Returns the reason why packets cannot be captured on this machine, or `null` if they can. */
export function findCaptureBlocker(): string | null {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'requires root on Linux';
  // Opens the interface, prints the compiled filter and exits.
  const { error, status, stderr } = spawnSync('tcpdump', [...FLAGS, '-i', 'lo', '-d', 'tcp']);
  if (error !== undefined) return 'tcpdump is not installed';
  return status === 0 ? null : `tcpdump cannot capture: ${stderr.toString().trim()}`;
}

/** Records the TCP packets to and from some ports. */
export class PacketCapture {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  readonly #chunks: Buffer[] = [];
  #log = '';

  /**
   * Resolves once packets are being recorded. Each range has a first and a last port.
   * @param onHost The result of `Network.on`, to record all interfaces of that host instead of the local loopback.
   */
  static async start(
    ranges: readonly (readonly [number, number])[],
    onHost?: readonly string[],
  ): Promise<PacketCapture> {
    const capture = new PacketCapture(ranges, onHost);
    const isListening = (): boolean => capture.#log.includes('listening on');
    await until('tcpdump is listening', isListening, { timeoutMs: TIMEOUT_MS });
    return capture;
  }

  private constructor(ranges: readonly (readonly [number, number])[], onHost?: readonly string[]) {
    const filter = ranges.map(([first, last]) => `tcp portrange ${first}-${last}`).join(' or ');
    const output = ['--buffer-size', `${BUFFER_KILOBYTES}`, '--packet-buffered', '-w', '-'];
    const tcpdump = [...(onHost ?? []), 'tcpdump', '-i', onHost === undefined ? 'lo' : 'any'];
    const child = spawn('env', [...tcpdump, ...FLAGS, ...output, filter]);
    this.#child = child;
    this.#closed = once(child, 'close').finally(onProcessExit(() => void child.kill('SIGKILL')));
    child.stdout.on('data', (chunk: Buffer) => this.#chunks.push(chunk));
    child.stderr.on('data', (chunk: Buffer) => (this.#log += chunk.toString()));
  }

  /** Waits until `marker` has been recorded, and returns all packets up to then. Throws if any was dropped. */
  async finish(marker: string): Promise<Buffer> {
    const hasMarker = (): boolean => Buffer.concat(this.#chunks).includes(marker);
    await until(`the capture contains ${marker}`, hasMarker, {
      timeoutMs: TIMEOUT_MS,
      intervalMs: 200,
    });
    await this.stop();
    if (!/^0 packets dropped by kernel/m.test(this.#log)) throw new Error(this.#log);
    return Buffer.concat(this.#chunks);
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGINT');
    await this.#closed;
  }
}
