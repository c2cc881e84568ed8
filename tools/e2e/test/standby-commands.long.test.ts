// Follows docs/guides/standby.md with the commands, on two sites of `undermoon up`.
import path from 'node:path';
import {
  findEngine,
  freeClusterPort,
  startProgram,
  until,
  type RunningProgram,
} from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { programFile } from '../src/programs.ts';
import { queryText } from '../src/query-node.ts';
import { WAIT } from '../src/standby/site.ts';
import { UpCommand } from './up-command.ts';

const SHAPE = ['--shards', '2', '--spare', '0'];
const STANDALONE_OFFSET = 2600;

it('tries a standby, promotes it by force, and fails back', { timeout: 240_000 }, async () => {
  const [firstPort, secondPort] = [await freeClusterPort(), await freeClusterPort()];
  const first = new UpCommand(firstPort, ...SHAPE, '--backup', 'backups');
  onTestFinished(() => first.stop());
  const { broker: a } = await first.start();
  const [archive, newArchive] = ['1', 'new'].map((name) =>
    path.join(first.cwd, 'backups', name),
  ) as [string, string];
  const send = (port: number, ...args: string[]) =>
    queryText(`127.0.0.1:${port + STANDALONE_OFFSET}`, ...args);
  const start = (broker: string, ...args: string[]): RunningProgram => {
    const env = {
      UNDERMOON_BROKER: broker,
      UNDERMOON_BACKUP_KEY_FILE: path.join(first.cwd, 'backups/backup.key'),
      UNDERMOON_ENGINE: findEngine().path,
    };
    const program = startProgram(programFile('undermoon'), args, { cwd: first.cwd, env });
    onTestFinished(() => program[Symbol.asyncDispose]());
    return program;
  };
  const run = async (code: number, broker: string, ...args: string[]): Promise<string> => {
    const program = start(broker, ...args);
    const end = await program.ended;
    expect(end, program.stdout + program.stderr).toMatchObject({ code });
    return program.stdout + program.stderr;
  };
  const untilPrinted = (program: RunningProgram, text: string) =>
    until(text, () => expect(program.stdout + program.stderr).toContain(text) ?? true, WAIT);

  await send(firstPort, 'SET', 'greeting', 'hello');
  const second = new UpCommand(secondPort, ...SHAPE, '--standby', archive);
  onTestFinished(() => second.stop());
  const { broker: b } = JSON.parse(await second.launch().firstLine) as { broker: string };
  await until(
    'the lag is shown',
    async () => /^role +standby, \S+ m?s behind/m.test(await run(0, b, 'status')),
    WAIT,
  );
  const status = await until(
    'the standby is healthy',
    async () => {
      const text = await run(0, b, 'status');
      return text.includes('demo: healthy; a standby') && text;
    },
    WAIT,
  );
  expect(status).toContain('replicas 2/2');
  expect(status).not.toMatch(/fail in|syncing|not serving|without an in-sync copy/);
  expect(await (await fetch(`${b}/metrics`)).text()).toContain(
    'undermoon_broker_standby_lag_seconds{cluster="demo"}',
  );
  await until(
    'the console has it',
    async () =>
      /it is a standby, \S+ m?s behind/.test(await (await fetch(`${b}/api/overview`)).text()),
    WAIT,
  );
  expect(await run(1, b, 'standby', 'promote', 'demo', '--timeout', '1s')).toContain('use --force');
  expect(await run(2, b, 'standby', 'promote', 'demo', '--force')).toMatch(
    /point is \S+ m?s old[^]*Pass --yes/,
  );

  await send(firstPort, 'SET', 'before', 'promotion');
  await run(0, b, 'standby', 'promote', 'demo', '--force', '--yes');
  expect(await send(secondPort, 'GET', 'greeting')).toBe('hello');
  await send(secondPort, 'SET', 'greeting', 'changed');
  await run(0, b, 'backup', 'init', 'demo', newArchive);
  await untilPrinted(
    start(b, 'backup', 'run', 'demo', newArchive, '--upload-interval', '200ms'),
    'is restorable',
  );

  await run(0, a, 'standby', 'demote', 'demo');
  expect(await run(1, a, 'standby', 'demote', 'demo', '--undo')).toContain('has been promoted');
  expect(await run(0, a, 'standby', 'demote', 'demo')).toContain('standby run demo <location>');
  const refusal = await run(1, a, 'standby', 'run', 'demo', newArchive);
  expect(refusal).toContain('use --discard');
  await run(0, a, ...(/backup export \S+ \S+/.exec(refusal)?.[0].split(' ') ?? []));
  const standby = start(a, 'standby', 'run', 'demo', newArchive, '--discard');
  await untilPrinted(standby, 'can be promoted');
  await run(0, b, 'standby', 'demote', 'demo');
  await run(0, a, 'standby', 'promote', 'demo');
  expect(await standby.ended).toMatchObject({ code: 0 });
  expect(await send(firstPort, 'GET', 'greeting')).toBe('changed');
});
