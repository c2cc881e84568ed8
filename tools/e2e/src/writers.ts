import { CheckedWriter, type WriterClient } from '@undermoon/testkit';

/** Starts a light load of SET commands on all masters, to measure what a stock client experiences. */
export function startWriteProbe(client: WriterClient, prefix: string, paceMs = 50): CheckedWriter {
  return new CheckedWriter({
    clients: [client],
    prefix: `${prefix}:probe`,
    workers: 16,
    commands: ['SET'],
    paceMs,
    timeoutMs: 12_000,
  });
}

/**
 * Starts a writer for tests that cut off or power down whole hosts. Each round needs its own keys:
 * the kernel retransmits into a partition for minutes, so a write can arrive during the next round.
 */
export function startHostFaultWriter(
  seeds: readonly string[],
  round: number,
  password?: string,
): CheckedWriter {
  return new CheckedWriter({
    clients: { seeds, password, timeoutMs: 1000 },
    prefix: `round:${round}`,
    workers: 12,
    paceMs: 4,
    allowLateWrites: true,
  });
}
