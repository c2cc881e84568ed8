import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { freePort, onProcessExit, until } from '@undermoon/testkit';
import { z } from 'zod';
import { readPage, RULES_FILE } from './files.ts';

/** All durations in the rules and in the scrape configuration are divided by this, so a scrape takes place every second. */
const SPEEDUP = 15;
const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000 };
const START_TIMEOUT_MS = 60_000;

/** One series of a query result. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** A running Prometheus server. */
export interface Prometheus extends AsyncDisposable {
  /** Runs an instant query. Rejects if Prometheus does. */
  query(expr: string): Promise<Sample[]>;
  /** Returns the errors that it has logged. */
  readLog(): string;
}

/** The addresses and the token that replace those in the guide's scrape configuration. */
export interface ScrapeTargets {
  /** Real addresses by the port that the guide uses. */
  readonly addresses: Readonly<Record<number, string | null>>;
  readonly token: string;
}

const resultSchema = z.object({
  data: z.object({
    result: z.array(
      z.object({
        metric: z.record(z.string(), z.string()),
        value: z.tuple([z.number(), z.string()]),
      }),
    ),
  }),
});

/** Converts a duration such as `5m` to the milliseconds that it lasts in the test. */
export function toScaledMs(duration: string): number {
  const unitMs = UNIT_MS[duration.slice(-1)] ?? Number.NaN;
  return Math.round((Number.parseInt(duration, 10) * unitMs) / SPEEDUP);
}

/** Shortens the ranges, offsets, `for` clauses and intervals in a query or a configuration file. */
export function scaleDurations(text: string): string {
  return text.replaceAll(
    /(?<=\[|offset |for: |_interval: )\d+[smh]\b/g,
    (duration) => `${toScaledMs(duration)}ms`,
  );
}

/** Starts Prometheus with the alert rules and with the configuration from docs/operations/monitoring.md. */
export async function startPrometheus(
  program: string,
  directory: string,
  targets: ScrapeTargets,
): Promise<Prometheus> {
  const address = `127.0.0.1:${await freePort()}`;
  const child = spawn(
    program,
    [
      `--config.file=${writeConfiguration(directory, targets)}`,
      `--storage.tsdb.path=${path.join(directory, 'prometheus')}`,
      `--web.listen-address=${address}`,
      '--log.level=error',
    ],
    { stdio: ['ignore', 'ignore', 'pipe'] },
  );
  let log = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
  const closed = once(child, 'close');
  const forget = onProcessExit(() => child.kill('SIGKILL'));
  const query = async (expr: string): Promise<Sample[]> => {
    const body = new URLSearchParams({ query: expr });
    const response = await fetch(`http://${address}/api/v1/query`, { method: 'POST', body });
    if (!response.ok) throw new Error(`${expr} failed: ${await response.text()}`);
    const { result } = resultSchema.parse(await response.json()).data;
    return result.map(({ metric, value }) => ({ labels: metric, value: Number(value[1]) }));
  };
  try {
    await until('Prometheus accepts queries', () => query('up'), { timeoutMs: START_TIMEOUT_MS });
  } catch (cause) {
    child.kill('SIGKILL');
    throw new Error(`Prometheus did not start:\n${log}`, { cause });
  }
  return {
    query,
    readLog: () => log,
    [Symbol.asyncDispose]: async () => {
      child.kill('SIGKILL');
      await closed;
      forget();
    },
  };
}

function writeConfiguration(directory: string, { addresses, token }: ScrapeTargets): string {
  const [, block = ''] = /^```yaml\n([^]*?)^```$/m.exec(readPage('operations/monitoring.md')) ?? [];
  // The guide's three machines become one. Prometheus merges the duplicate targets.
  const configuration = block
    .replaceAll(/10\.0\.0\.\d:(\d+)/g, (same, port: string) => addresses[Number(port)] ?? same)
    .replaceAll('/etc/prometheus', directory);
  const files = {
    'undermoon.token': token,
    'undermoon-alerts.yaml': scaleDurations(readFileSync(RULES_FILE, 'utf8')),
    'prometheus.yml': scaleDurations(configuration),
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(path.join(directory, name), text);
  return path.join(directory, 'prometheus.yml');
}
