import { parseArgs } from 'node:util';
import { numberArgument, parseToolArguments, exitWithUsage } from '@undermoon/testkit';
import { runSchedule, runAndReport, type ScheduleResult } from './schedule.ts';
import { SCHEDULES } from './all-schedules.ts';
import { MANY_LISTS, runManyLists } from './many-lists.ts';

const USAGE = 'usage: pnpm e2e migration [schedule…] [--scale N] [--json]';

const { values, positionals } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: {
      scale: { type: 'string', default: '10' },
      json: { type: 'boolean', default: false },
    },
  }),
);
const scale = numberArgument(USAGE, 'scale', values.scale, { isInteger: true, min: 1 });
const runners = new Map(SCHEDULES.map((one) => [one.name, () => runSchedule(one, scale)]));
runners.set(MANY_LISTS.name, () => runAndReport(MANY_LISTS, runManyLists));
const unknown = positionals.find((name) => !runners.has(name));
if (unknown !== undefined)
  exitWithUsage(USAGE, `unknown schedule ${unknown}. Use any of: ${[...runners.keys()].join(' ')}`);

const results: ScheduleResult[] = [];
for (const [name, run] of runners) {
  if (positionals.length > 0 && !positionals.includes(name)) continue;
  const result = await run();
  results.push(result);
  const { title, outcome, seconds, reason } = result;
  const detail = reason === '' ? '' : `\n      ${reason}`;
  if (!values.json) console.info(`${name.padEnd(25)} ${outcome} (${seconds} s): ${title}${detail}`);
}
const countOutcome = (outcome: ScheduleResult['outcome']): number =>
  results.filter((result) => result.outcome === outcome).length;
if (values.json) console.info(JSON.stringify({ scale, results }, null, 2));
else {
  const counts = `${countOutcome('passed')} passed, ${countOutcome('failed')} failed`;
  console.info(`${counts}, ${countOutcome('not covered')} not covered`);
}
process.exit(countOutcome('failed') > 0 ? 1 : 0);
