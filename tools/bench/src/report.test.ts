import { expect, it } from 'vitest';
import { GOALS } from './goals.ts';
import { renderMarkdown } from './render.ts';
import { computeRatios, buildSections, type Section } from './report.ts';
import { summarize, type MetricValues } from './samples.ts';
import { judge } from './verdicts.ts';
import type { TargetName } from './targets.ts';
import { selectByName, workloads } from './workloads.ts';

const NAME = 'get-64-c50-p16';
const row = (target: TargetName, figures: MetricValues, otherCores = 0) => {
  const disturbance = { otherCores, stealCores: 0, lateShare: 0 };
  return summarize({
    workload: NAME,
    placement: 'pinned',
    target,
    failedCount: 0,
    samples: [{ round: 0, figures, disturbance }],
  });
};

const render = (sections: readonly Section[]): string =>
  renderMarkdown(sections).replaceAll(/ +/g, ' ');

function report(otherCores: number) {
  const rows = [
    row('direct', { rps: 650_000, redisCpuUs: 1.2 }),
    row('undermoon', { rps: 640_000, proxyCpuUs: 0.6, redisCpuUs: 1 }, otherCores),
    row('nutcracker', { rps: 480_000, proxyCpuUs: 1.8, redisCpuUs: 1 }),
  ];
  const ratios = computeRatios(rows, 1);
  const selected = selectByName(workloads(), [NAME]);
  return buildSections(selected, rows, { ratios, verdicts: judge(GOALS, rows, 1) });
}

it('shows metrics, ratios and verdicts', () => {
  const text = render(report(0));
  expect(text).toContain('## Full speed, pinned\n');
  expect(text).toContain(`| ${NAME} | undermoon | 640,000 ±0% | 0.600 ±0% | 1.000 | 1 |`);
  expect(text).toContain(`| ${NAME} | pinned | CPU per request | nutcracker | 0.33 | | |`);
  expect(text).toContain(`| ${NAME} | undermoon | requests/s | ≥ 0.90 × direct | 0.98 | met |`);
  expect(text).not.toContain('## Full speed, free');
});

it('marks verdicts and ratios as unreliable if the machine was disturbed', () => {
  const text = render(report(0.5));
  expect(text).toContain('| 0 of 1 quiet (0.50) |');
  expect(text).toContain('| 0.33 | | undermoon disturbed in 1 of 1 samples |');
  expect(text).toContain('| | inconclusive: undermoon disturbed in 1 of 1 samples |');
  expect(text).not.toMatch(/\| (met|missed) \|/);
});

it('aligns the columns', () => {
  expect(renderMarkdown([{ title: 'Title', head: ['a', 'long'], rows: [['longer', 'b']] }])).toBe(
    '## Title\n\n| a      | long |\n| ------ | ---- |\n| longer | b    |\n',
  );
});

it('judges a difference', () => {
  const workload = 'plugins-get-64-c50-p16';
  const rows = [
    { ...row('undermoon-upstream', { proxyCpuUs: 0.5 }), workload },
    { ...row('undermoon-command-hook', { proxyCpuUs: 1.25 }), workload },
  ];
  expect(render(buildSections([], [], { ratios: [], verdicts: judge(GOALS, rows, 1) }))).toContain(
    '| ≤ 1.00 + undermoon-upstream | 0.75 | met |',
  );
});

it('reports a goal that is out of reach', () => {
  const [goal] = GOALS.filter(({ workload }) => workload === 'reconnect');
  if (goal === undefined) throw new Error('no goal');
  const verdicts = [{ goal, outcome: 'out of reach', ceiling: 17_345.6 } as const];
  expect(render(buildSections([], [], { ratios: [], verdicts }))).toContain(
    '| reconnect | undermoon | requests/s | ≥ 20,000 | | out of reach on this machine, even for direct Redis; the best round reached 17,346 |',
  );
});
