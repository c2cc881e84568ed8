import { expect, test } from 'vitest';
import { fitOpenFiles, parseOpenFilesMax } from './open-files-limit.ts';

const USE = {
  clientsMax: 10_000,
  controlConnectionsMax: 10_000,
  dedicatedConnectionsMax: 1000,
  upstream: null,
  backendConnNum: 2,
  backendConnNumLarge: 8,
};

test.each([
  [Number.POSITIVE_INFINITY, 10_000, 10_000, 1000],
  [20_000, 10_000, 2484, 1000],
  [1024, 560, 112, 224],
  [256, 80, 16, 32],
  [10, 1, 0, 1],
])(
  'with %i open files',
  (openFilesMax, clientsMax, controlConnectionsMax, dedicatedConnectionsMax) => {
    expect(fitOpenFiles(USE, openFilesMax)).toEqual({
      clientsMax,
      controlConnectionsMax,
      dedicatedConnectionsMax,
    });
  },
);

test('reserves nothing for a control port in upstream mode', () => {
  expect(fitOpenFiles({ ...USE, upstream: {} }, 1024).clientsMax).toBe(672);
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
