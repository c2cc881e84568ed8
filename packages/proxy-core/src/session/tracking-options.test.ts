import { expect, test } from 'vitest';
import { parseTracking, buildTrackingCommands, type TrackingOptions } from './tracking-options.ts';

const NONE: TrackingOptions = {
  isBroadcast: false,
  isOptIn: false,
  isOptOut: false,
  isNoLoop: false,
  redirect: 0,
  prefixes: [],
};

function parsed(
  line: string,
  existing: TrackingOptions | null = null,
): ReturnType<typeof parseTracking> {
  return parseTracking(
    line.split(' ').map((token) => Buffer.from(token, 'latin1')),
    existing,
  );
}

function buildArgs(options: TrackingOptions, existing: readonly string[], redirect = 0): string[] {
  return buildTrackingCommands(options, redirect, existing).map((tokens) => tokens.join(' '));
}

test('parses options in any case and order', () => {
  expect(parsed('on Redirect 7 NoLoop OPTIN').outcome).toEqual({
    ok: true,
    value: { ...NONE, redirect: 7, isNoLoop: true, isOptIn: true },
  });
  expect(parsed('OFF').outcome).toEqual({ ok: true, value: null });
});

test('reports the REDIRECT target even if another argument is invalid', () => {
  expect(parsed('ON REDIRECT 7 FOO')).toMatchObject({ redirect: 7, outcome: { ok: false } });
  expect(parsed('ON REDIRECT 7 REDIRECT 8')).toMatchObject({ redirect: 7, outcome: { ok: false } });
  expect(parsed('ON FOO REDIRECT 7')).toMatchObject({ redirect: null, outcome: { ok: false } });
});

test('accumulates prefixes in byte order', () => {
  const existing = { ...NONE, isBroadcast: true, prefixes: ['b'] };
  const more = parsed('ON BCAST PREFIX c PREFIX a\u00ff', existing).outcome;
  expect(more).toMatchObject({ ok: true, value: { prefixes: ['a\u00ff', 'b', 'c'] } });
  expect(parsed('ON BCAST', existing).outcome).toMatchObject({ value: { prefixes: ['', 'b'] } });
  expect(parsed('ON BCAST PREFIX bb', existing).outcome).toMatchObject({ ok: false });
});

test('sends a server only new prefixes, with the empty prefix last', () => {
  const options = { ...NONE, isBroadcast: true, isNoLoop: true, prefixes: ['', 'a', 'b'] };
  expect(buildArgs(options, [])).toEqual([
    'CLIENT TRACKING ON BCAST NOLOOP PREFIX a PREFIX b',
    'CLIENT TRACKING ON BCAST NOLOOP',
  ]);
  expect(buildArgs(options, ['a'])).toEqual([
    'CLIENT TRACKING ON BCAST NOLOOP PREFIX b',
    'CLIENT TRACKING ON BCAST NOLOOP',
  ]);
  expect(buildArgs(options, ['', 'a', 'b'])).toEqual(['CLIENT TRACKING ON BCAST NOLOOP']);
  expect(buildArgs({ ...NONE, isOptOut: true }, [], 9)).toEqual([
    'CLIENT TRACKING ON REDIRECT 9 OPTOUT',
  ]);
});
