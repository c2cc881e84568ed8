import { expect, test } from 'vitest';
import { countServerFiles, fitOpenFiles, parseOpenFilesMax } from './open-files-limit.ts';

const USE = {
  clientsMax: 10_000,
  connectionFilesMax: 1_000_000,
  backendConnNum: 2,
  backendConnNumLarge: 8,
};

test.each([
  [Number.POSITIVE_INFINITY, 10_000, 1_000_000],
  [20_000, 10_000, 19_872],
  [1024, 560, 896],
  [256, 80, 128],
  [10, 1, 2],
])('with %i open files', (openFilesMax, clientsMax, connectionFilesMax) => {
  expect(fitOpenFiles(USE, openFilesMax)).toEqual({ clientsMax, connectionFilesMax });
});

test.each([
  [2, 0],
  [16, 280],
  [64, 448],
])('sets files aside for %i servers', (servers, files) => {
  expect(countServerFiles({ ...USE, ...fitOpenFiles(USE, 1024) }, servers)).toBe(files);
});

test('parses the limit from /proc/self/limits', () => {
  const line = (value: string): string =>
    `Limit                     Soft Limit           Hard Limit           Units     
Max processes             96339                96339                processes 
Max open files            ${value.padEnd(20)} 4096                 files     
`;
  expect(parseOpenFilesMax(line('1024'))).toBe(1024);
  expect(parseOpenFilesMax(line('unlimited'))).toBe(Number.POSITIVE_INFINITY);
  expect(parseOpenFilesMax('')).toBe(Number.POSITIVE_INFINITY);
});
