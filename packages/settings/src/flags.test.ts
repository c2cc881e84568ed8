import { describe, expect, it } from 'vitest';

import { SAMPLE } from '../test/sample-program.ts';
import { getAllSettings } from './common-settings.ts';
import { type CommandLine, parseCommandLine } from './flags.ts';

const parse = (...argv: string[]): CommandLine => parseCommandLine(argv, getAllSettings(SAMPLE));
const valuesOf = (...argv: string[]) => Object.fromEntries(parse(...argv).values);

describe('parseCommandLine', () => {
  it('reads a value from the next argument or after an equals sign', () => {
    expect(valuesOf('--password', '0123', '--slow-log-len=5')).toEqual({
      password: '0123',
      slow_log_len: '5',
    });
  });

  it('accepts a negative number, and any text after an equals sign', () => {
    expect(valuesOf('--slower-than', '-1', '--password=--a=b')).toEqual({
      slower_than: '-1',
      password: '--a=b',
    });
  });

  it.each(['', '1e3', '0x10', 'true', 'false', '-h', '-a_b', 'a=b\nc'])(
    'keeps the value %j',
    (password) => {
      expect(valuesOf('--password', password)).toEqual({ password });
      expect(valuesOf(`--password=${password}`)).toEqual({ password });
    },
  );

  it('does not let a switch consume the file', () => {
    expect(parse('--print-config', '007').file).toBe('007');
    expect(parse('--json', 'false')).toMatchObject({ file: 'false', switches: { json: true } });
  });

  it('accepts underscores in names and leaves values unchanged', () => {
    expect(valuesOf('--announce_address=my_host:1')).toEqual({ announce_address: 'my_host:1' });
  });

  it('accepts a boolean flag with or without a value', () => {
    expect(valuesOf('--redirect', 'a.toml')).toEqual({ redirect: 'true' });
    expect(parse('--redirect', 'a.toml').file).toBe('a.toml');
    expect(valuesOf('--redirect', 'off')).toEqual({ redirect: 'off' });
    expect(valuesOf('--redirect=no')).toEqual({ redirect: 'no' });
    expect(valuesOf('--no-redirect')).toEqual({ redirect: 'false' });
  });

  it('parses the action and the common flags', () => {
    expect(parse().action).toBe('run');
    expect(parse('--print-config').action).toBe('print-config');
    expect(parse('-v').action).toBe('version');
    expect(parse('--version', '-h').action).toBe('help');
    expect(parse('--json', '--exit-with-parent').switches).toEqual({
      json: true,
      exitWithParent: true,
    });
  });

  it('treats arguments after -- as the file', () => {
    expect(parse('--', '--odd.toml').file).toBe('--odd.toml');
  });

  it.each([
    ['UNKNOWN_FLAG', 'unknown flag --adress, did you mean --address?', ['--adress', 'a:1']],
    ['UNKNOWN_FLAG', 'unknown flag --adress, did you mean --address?', ['--adress=a:1']],
    ['UNKNOWN_FLAG', 'unknown flag --print-confg, did you mean --print-config?', ['--print-confg']],
    ['UNKNOWN_FLAG', 'unknown flag --qqqqqqqq; see --help-all', ['--qqqqqqqq']],
    ['UNKNOWN_FLAG', 'unknown flag --port, did you mean --address <host:port>?', ['--port', '1']],
    ['UNKNOWN_FLAG', 'did you mean --announce-address?', ['--announce', 'a:1']],
    ['UNKNOWN_FLAG', 'pass the configuration file as an argument', ['--config', 'a.toml']],
    ['UNKNOWN_FLAG', 'unknown flag --no-password', ['--no-password']],
    ['MISSING_FLAG_VALUE', '--password requires a value', ['--password']],
    ['MISSING_FLAG_VALUE', '--password requires a value', ['--password', '--redirect']],
    ['MISSING_FLAG_VALUE', '--password requires a value', ['--password', '--', 'a.toml']],
    ['UNKNOWN_FLAG', 'unknown flag --password...', ['--password.x=1']],
    ['REPEATED_FLAG', '--redirect was specified more than once', ['--redirect', '--no-redirect']],
    [
      'UNEXPECTED_ARGUMENT',
      'unexpected argument "b": expected at most one configuration file',
      ['a', 'b'],
    ],
    [
      'UNEXPECTED_ARGUMENT',
      'unexpected argument "": expected at most one configuration file',
      [''],
    ],
  ])('rejects with %s: %s', (code, text, argv) => {
    expect(() => parse(...argv)).toThrow(expect.objectContaining({ code }));
    expect(() => parse(...argv)).toThrow(text);
  });
});
