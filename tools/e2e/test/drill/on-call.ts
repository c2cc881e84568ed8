import {
  createBrokerClient,
  type ReportedProblem,
  type TimelineEvent,
} from '@undermoon/broker-api/client';
import type { Overview } from '@undermoon/console/api-types';
import { until } from '@undermoon/testkit';
import { expect } from 'vitest';
import { type Site, WAIT } from './site.ts';

const AGREEMENT_MS = 10_000;

type Reported = Pick<ReportedProblem, 'code' | 'subject' | 'severity' | 'message' | 'fix'>;

/** The operator during one incident, who investigates with nothing but an `operate` token. */
export class OnCall {
  /** Saves a view of the console, if screenshots are enabled. */
  readonly capture: (view: string) => Promise<void>;
  readonly #site: Site;
  readonly #startedAt = Date.now();
  readonly #found: Reported[] = [];

  constructor(site: Site, capture: OnCall['capture'] = () => Promise.resolve()) {
    this.#site = site;
    this.capture = capture;
  }

  /** Runs a command with `--json`, and returns one value per line. */
  async query<T>(...argv: readonly string[]): Promise<T[]> {
    const { code, stdout, stderr } = await this.#site.runCli([...argv, '--json'], 'on-call');
    if (code !== 0 && stdout === '') throw new Error(`undermoon ${argv.join(' ')}: ${stderr}`);
    return stdout.split('\n').flatMap((line) => (line === '' ? [] : (JSON.parse(line) as T)));
  }

  /** Fetches a view of the console. */
  async view<T>(route: string): Promise<T> {
    const response = await fetch(`${this.#site.brokerUrl}/api/${route}`, {
      headers: { authorization: `Bearer ${this.#site.onCallToken}` },
      signal: AbortSignal.timeout(AGREEMENT_MS),
    });
    if (!response.ok) throw new Error(`${route}: ${response.status} ${await response.text()}`);
    return (await response.json()) as T;
  }

  /** Lists the warnings and critical problems of `status` and of the console. */
  async listProblems(): Promise<{ status: Reported[]; console: Reported[] }> {
    const [status] = await this.query<{ problems: ReportedProblem[] }>('status');
    const { problems } = await this.view<Overview>('overview');
    return { status: status!.problems.filter(isCurrent), console: problems.filter(isCurrent) };
  }

  /** Lists the events since the start of the incident. */
  async listEvents(): Promise<readonly TimelineEvent[]> {
    const { brokerUrl, onCallToken: token } = this.#site;
    const broker = createBrokerClient({ brokers: [brokerUrl], token });
    try {
      return (await broker.events({ since: this.#startedAt, limit: 1000 })).events;
    } finally {
      await broker.close();
    }
  }

  /** Expects that within 10 s, both tools show the same problems and fixes, this one among them. */
  async find(code: string, subject: string): Promise<Reported> {
    const calledAt = performance.now();
    const probe = async () => {
      // The console is polled first, because running `status` in a loop would overload a small machine.
      const { problems } = await this.view<Overview>('overview');
      if (!problems.some((each) => each.code === code)) throw new Error(summarize(problems));
      const shown = await this.listProblems();
      const [ours, theirs] = [summarize(shown.status), summarize(shown.console)];
      const match = shown.status.find((each) => each.code === code && each.subject === subject);
      if (match !== undefined && ours === theirs) return match;
      throw new Error(`\nstatus:\n${ours}\nconsole:\n${theirs}`);
    };
    const problem = await until(`both tools show ${code} for ${subject}`, probe, WAIT);
    const elapsedMs = Math.round(performance.now() - calledAt);
    console.info(`${code} after ${elapsedMs} ms: ${problem.message}\n  ${problem.fix}`);
    expect.soft(elapsedMs, `time until both tools show ${code}`).toBeLessThan(AGREEMENT_MS);
    this.#found.push(problem);
    if (this.#found.length === 1) await this.capture('Overview');
    return problem;
  }

  /** Like `find`, and also waits for the timeline, which ignores a problem that is fixed at once. */
  async findRecorded(code: string, subject: string): Promise<Reported> {
    const problem = await this.find(code, subject);
    await this.findEvent('problem-started', problem);
    return problem;
  }

  /** Waits for an event, optionally about a particular problem. */
  findEvent(
    kind: string,
    about?: Pick<ReportedProblem, 'code' | 'subject'>,
  ): Promise<TimelineEvent> {
    const isMatch = ({ kind: actual, problem }: TimelineEvent) =>
      (actual === kind || (kind === 'problem-ended' && actual === 'problem-changed')) &&
      (about === undefined || (problem?.code === about.code && problem.subject === about.subject));
    const probe = async () => (await this.listEvents()).find(isMatch);
    return until(`the timeline has ${kind} ${about?.code ?? ''}`, probe, WAIT);
  }

  /** Runs the command in a fix that starts with `prefix`, exactly as it is printed, and returns its output. */
  async runFix({ fix }: Reported, prefix: string, caller: 'on-call' | 'admin'): Promise<string> {
    const [, ...argv] = extractCommand(fix, prefix);
    const { code, stdout, stderr } = await this.#site.runCli(argv, caller);
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  }

  /** Expects that the problems found so far have left both tools, and that the timeline has their start and end. */
  async expectResolved(): Promise<void> {
    const fixedAt = Date.now();
    for (const problem of this.#found.splice(0)) {
      const end = await this.findEvent('problem-ended', problem);
      const start = await this.findEvent('problem-started', problem);
      expect(end.problem?.startedAt).toBe(start.problem?.startedAt);
      expect(end.problem?.startedAt).toBeLessThan(fixedAt);
      expect(end.problem?.durationMs).toBeGreaterThan(0);
      const { code, subject } = problem;
      const shown = Object.values(await this.listProblems()).flat();
      expect(shown).not.toContainEqual(expect.objectContaining({ code, subject }));
    }
  }

  /** Waits until neither tool shows a problem, planned work is done, and every problem in the timeline has ended. */
  async waitUntilQuiet(): Promise<void> {
    const probe = async () => {
      const open = new Set<string>();
      for (const { kind, problem } of await this.listEvents()) {
        if (problem === undefined || !isCurrent(problem)) continue;
        if (kind === 'problem-started') open.add(`${problem.code} ${problem.subject}`);
        else if (kind.startsWith('problem-')) open.delete(`${problem.code} ${problem.subject}`);
      }
      if (open.size > 0) throw new Error(`no end of ${[...open].join(', ')}`);
      const shown = summarize(Object.values(await this.listProblems()).flat());
      if (shown !== '') throw new Error(shown);
      const [status] = await this.query<{ problems: ReportedProblem[] }>('status');
      return status!.problems.every(({ isProgress }) => isProgress !== true);
    };
    await until('no problem is left', probe, { ...WAIT, intervalMs: 1000 });
  }
}

/** Starts a site, and waits until any problems of its start have ended. */
export async function startQuietSite(site: Site): Promise<void> {
  const onCall = new OnCall(site);
  await site.start();
  await onCall.waitUntilQuiet();
}

/** Returns the words of the quoted command in `fix` that starts with `prefix`. */
export function extractCommand(fix: string, prefix: string): string[] {
  const command = fix.split('"').find((part, index) => index % 2 === 1 && part.startsWith(prefix));
  if (command === undefined) throw new Error(`the fix has no command "${prefix}": ${fix}`);
  return command.split(' ').map((word) => word.replace(/^'(.*)'$/, '$1'));
}

/** A possible data loss is shown for an hour, and has no fix. */
function isCurrent({ code, severity }: { code: string; severity?: string }): boolean {
  return severity !== 'info' && code !== 'RECENT_DATA_LOSS';
}

/** Leaves out the messages, whose figures change from one second to the next. */
function summarize(problems: readonly Reported[]): string {
  const lines = problems.map(
    (each) => `${each.severity} ${each.code} ${each.subject}: ${each.fix}`,
  );
  return lines.toSorted().join('\n');
}
