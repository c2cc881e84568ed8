import { expect, it } from 'vitest';

import { parseCommandLine, type Invocation } from '../command-line.ts';
import { STANDBY_COMMANDS } from '../commands/standby.ts';
import { completeStandbyCommands } from '../commands/suggested-commands.ts';
import { describeStepAfterDemotion, describeStepAfterPromotion } from './standby-steps.ts';

function invoke(line: string, env: Invocation['env'] = {}): Invocation {
  const request = parseCommandLine(line.split(' '), STANDBY_COMMANDS, env);
  if (request.kind !== 'run') throw new Error(`not a command: ${line}`);
  return request.invocation;
}

it("sends a switchover to the standby's broker, and a failback to the same one", () => {
  const demote = invoke('standby demote demo --broker a:1');
  expect(describeStepAfterDemotion(demote, 'demo', false)[1]).toMatch(
    / standby promote demo --broker <url>$/,
  );
  expect(describeStepAfterDemotion(demote, 'demo', true)[1]).toMatch(
    / standby run demo <location> --key-file <file> --broker a:1$/,
  );
});

it('suggests a backup with the flags that the environment does not supply', () => {
  const promote = invoke('standby promote demo --force --broker b:1 --backend-tls');
  expect(describeStepAfterPromotion(promote, 'demo')[1]).toMatch(
    / backup init demo <location> --key-file <file> --broker b:1 --backend-tls$/,
  );
  const env = { UNDERMOON_BROKER: 'b:1', UNDERMOON_BACKUP_KEY_FILE: 'key' };
  expect(describeStepAfterPromotion(invoke('standby promote demo', env), 'demo')[1]).toMatch(
    / backup init demo <location>$/,
  );
});

it("names the broker in an error's commands, except in those for the other site", () => {
  const promote = invoke('standby promote demo --broker b:1');
  const [here, there] = [
    '"undermoon standby demote demo',
    '"undermoon standby demote" at the primary',
  ];
  expect(completeStandbyCommands(promote, `Run ${here}", or ${there}`)).toBe(
    `Run ${here} --broker b:1", or ${there}`,
  );
});
