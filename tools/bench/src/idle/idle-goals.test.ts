import { expect, test } from 'vitest';
import { checkIdleRows, type IdleRow } from './idle-goals.ts';

function row(proxyCount: number, percent: IdleRow['percent']): IdleRow {
  return { title: `${proxyCount} proxies`, proxyCount, percent, totalPercent: 0 };
}

test('a proxy has a fixed goal, and the control plane may grow with the number of proxies', () => {
  const missed: string[] = [];
  const check = (name: string, value: number, goal: number): string => {
    if (value > goal) missed.push(`${name}: ${value.toFixed(2)}%, above ${goal.toFixed(2)}%`);
    return '';
  };
  checkIdleRows(
    [
      row(3, { member: 1.5, spare: 0.6, coordinator: 1.2, broker: 1.6 }),
      row(30, { member: 1.6, spare: 0.5, coordinator: 3, broker: 3 }),
      row(1000, { coordinator: 101, broker: 99 }),
      row(0, { 'Redis server': 0.2 }),
    ],
    { check },
  );
  expect(missed).toEqual([
    'spare with 3 proxies: 0.60%, above 0.50%',
    'broker with 3 proxies: 1.60%, above 1.50%',
    'member with 30 proxies: 1.60%, above 1.50%',
    'coordinator with 1000 proxies: 101.00%, above 100.00%',
  ]);
});
