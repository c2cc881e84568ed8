import { diagnose, type Diagnosis } from '@undermoon/admin';

import { usage, type Command, type Invocation } from '../command-line.ts';
import { hasColor, printJson, printText, toPlainText } from '../output/print.ts';
import {
  formatProblems,
  getTextStyle,
  LABEL_WIDTH,
  SEVERITY_COLORS,
} from '../output/problem-list.ts';
import { paint } from '../output/status-table.ts';
import { formatAmount } from '../output/units.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { writeBundle } from './bundle.ts';
import { PROXY_FLAG } from './status-without-broker.ts';
import { EXIT_NEEDS_ATTENTION } from './status.ts';
import { addConnectionFlags } from './suggested-commands.ts';

const NAME_WIDTH = 15;
const STATUS_COLORS = { ...SEVERITY_COLORS, ok: 'good', skipped: 'faint' } as const;

/** `undermoon doctor`. */
export const DOCTOR_COMMAND: Command = {
  name: 'doctor',
  args: [],
  optional: 'file',
  summary: 'Check an installation for risks, and suggest fixes.',
  details:
    'Checks health, versions, persistence, backups, file and client limits, memory headroom, ' +
    'spare capacity, placement, configuration drift and security. It changes nothing.\n' +
    'Exits with code 3 if there is a warning or a critical problem.',
  flags: [
    { name: 'bundle', doc: 'Write a .tar.gz file for a bug report, without secrets or key names' },
    { ...PROXY_FLAG, doc: 'With --bundle, the proxies to query if no broker is available' },
    ...BROKER_FLAGS,
  ],
  examples: [
    'undermoon doctor',
    'undermoon doctor --broker http://10.0.0.5:7799 --json',
    'undermoon doctor --bundle report.tar.gz',
  ],
  run: (invocation) => {
    if (invocation.has('bundle')) return runWithBroker(invocation, writeBundle);
    if (invocation.args.length > 0) throw usage('doctor takes a file only with --bundle');
    return runWithBroker(invocation, runDoctor);
  },
};

async function runDoctor({ admin, invocation }: Call): Promise<number> {
  const diagnosis = await diagnose(admin);
  if (invocation.has('json')) printJson(diagnosis);
  else printText(formatDiagnosis(diagnosis, invocation));
  const isFine = diagnosis.checks.every(
    ({ status }) => status !== 'critical' && status !== 'warning',
  );
  return isFine ? 0 : EXIT_NEEDS_ATTENTION;
}

function formatDiagnosis({ checks, isDevelopment }: Diagnosis, invocation: Invocation): string {
  const style = getTextStyle(hasColor(invocation.env));
  const overview = checks.map(({ name, status, summary }) => {
    const label = paint(status.padEnd(LABEL_WIDTH), STATUS_COLORS[status], style);
    return `${label}${name.padEnd(NAME_WIDTH)}${toPlainText(summary)}`;
  });
  const problems = checks.flatMap((check) => addConnectionFlags(invocation, check.problems));
  const critical = problems.filter(({ severity }) => severity === 'critical');
  const warnings = problems.filter(({ severity }) => severity === 'warning');
  const notes = problems.filter(({ severity }) => severity === 'info');
  const counts = [
    critical.length > 0 && formatAmount(critical.length, 'critical problem'),
    warnings.length > 0 && formatAmount(warnings.length, 'warning'),
  ].filter((text) => text !== false);
  const conclusion = counts.length === 0 ? 'No problems found.' : `Found ${counts.join(' and ')}.`;
  const context =
    isDevelopment && notes.length > 0
      ? ' This is a development setup, so advice for production is shown as info.'
      : '';
  const details = formatProblems([...critical, ...warnings, ...notes], style);
  return [overview, details, [conclusion + context]]
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n');
}
