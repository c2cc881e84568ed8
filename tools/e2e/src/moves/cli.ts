import { parseArgs } from 'node:util';
import { numberArgument, parseToolArguments, refuseArguments } from '@undermoon/testkit';
import { playSchedule, resultOf, type ScheduleResult } from './schedule.ts';
import { SCHEDULES } from './all-schedules.ts';
import { MANY_LISTS, playManyLists } from './many-lists.ts';

const USAGE = 'usage: migration-test [T1 T2 … lists] [--scale N] [--json]';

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
const scale = numberArgument(USAGE, 'scale', values.scale, { isWhole: true, min: 1 });
const plays = new Map(SCHEDULES.map((one) => [one.name, () => playSchedule(one, scale)]));
plays.set(MANY_LISTS.name, () => resultOf(MANY_LISTS, playManyLists));
const unknown = positionals.find((name) => !plays.has(name));
if (unknown !== undefined) refuseArguments(USAGE, `there is no schedule ${unknown}`);

const results: ScheduleResult[] = [];
for (const [name, play] of plays) {
  if (positionals.length > 0 && !positionals.includes(name)) continue;
  const result = await play();
  results.push(result);
  const { title, outcome, seconds, reason } = result;
  const detail = reason === '' ? '' : `\n      ${reason}`;
  if (!values.json) console.info(`${name.padEnd(4)} ${outcome} (${seconds} s): ${title}${detail}`);
}
const countOf = (outcome: ScheduleResult['outcome']): number =>
  results.filter((result) => result.outcome === outcome).length;
if (values.json) console.info(JSON.stringify({ scale, results }, null, 2));
else {
  const counts = `${countOf('passed')} passed, ${countOf('failed')} failed`;
  console.info(`${counts}, ${countOf('not covered')} not covered`);
}
process.exit(countOf('failed') > 0 ? 1 : 0);
