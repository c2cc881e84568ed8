// What plugins learn about who sent a command, and about the commands that were refused.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ClientInfo, CommandTrace, ProxyPlugin } from '../../src/index.ts';
import { denyCommands } from '../../src/plugins/policies/index.ts';
import { createUser, setCluster } from '../fixture.ts';
import { useServers } from '../use-servers.ts';
import { encodeLines, read, run, startProxy, toLine } from './plugin-fixture.ts';

const servers = useServers(1);

test.each(['reset', 'auth b pw', 'hello 3 auth b pw setname y', 'select 0', 'client setname y'])(
  'a pipelined "%s" does not change the client of an earlier command',
  async (line) => {
    const clients: ClientInfo[] = [];
    const listener = (message: unknown): void => {
      const { command, client } = message as CommandTrace;
      if (command.name === 'del') clients.push(client);
    };
    subscribe('undermoon:command:end', listener);
    onTestFinished(() => void unsubscribe('undermoon:command:end', listener));
    const { proxy, connect } = await startProxy(servers, {
      authenticate: ({ username }) => ({
        user: username,
        rules: '~* +@all',
        keyPrefix: `${username}:`,
        data: username,
      }),
      plugins: [{ name: 'a', match: ['del'], onReply: (_, __, from) => void clients.push(from) }],
    });
    const client = await connect(proxy.standaloneAddress);
    await run(client, 'auth a pw', 'select 2', 'client setname x', 'del k', line);
    const sender = { user: 'a', keyPrefix: 'a:', database: 2, name: 'x', data: 'a' };
    expect(clients).toMatchObject([sender, sender]);
  },
);

describe('onDenied', () => {
  const users = [createUser('default', 'on >pw ~* +@all'), createUser('ann', 'on >pw ~a* +@all')];

  function createAudit(match?: string[]): { audit: ProxyPlugin; seen: string[] } {
    const seen: string[] = [];
    const onDenied: ProxyPlugin['onDenied'] = (denial, command, { user }) => {
      const { reason, plugin, username, error } = denial;
      const parts = [reason, plugin ?? username, error.split(' ')[0], user, toLine(command)];
      seen.push(parts.filter(Boolean).join(' '));
    };
    return { audit: { name: 'audit', match, onDenied }, seen };
  }

  test('sees missing and failed logins without their passwords', async () => {
    const { audit, seen } = createAudit(['get', 'config', 'umctl']);
    const plugins = [audit, { name: 'a', onCommand() {} }];
    const { client } = await startProxy(servers, { plugins }, { users });
    await run(client, 'get a', 'del a', 'secret', 'hello 3', 'config set requirepass secret');
    await run(client, 'auth secret', 'hello 3 auth ann secret', 'auth ann pw', 'umctl repluser x');
    await run(client, 'multi', 'auth bob secret', 'exec');
    await client.send(encodeLines(['client reply skip', 'auth eve secret', 'ping']));
    await read(client, 1);
    expect(seen).toEqual([
      'unauthenticated NOAUTH get a',
      'unauthenticated NOAUTH hello 3',
      'unauthenticated NOAUTH config set requirepass (redacted)',
      'login default WRONGPASS auth (redacted)',
      'login ann WRONGPASS hello 3 auth (redacted) (redacted)',
      'unauthenticated NOAUTH ann umctl repluser (redacted)',
      'login bob WRONGPASS ann auth (redacted) (redacted)',
      'login eve WRONGPASS ann auth (redacted) (redacted)',
    ]);
  });

  test('sees each denial by rules and plugins once, as sent, also in a transaction', async () => {
    const { audit, seen } = createAudit();
    const rewrite: ProxyPlugin = {
      name: 'rewrite',
      match: ['incr'],
      onCommand: () => Promise.resolve({ rewrite: ['incr', 'b'] }),
    };
    const plugins = [denyCommands(['del']), rewrite, audit];
    const { client } = await startProxy(servers, { plugins }, { users });
    const lines = ['get a', 'get b', 'del a', 'incr a', 'get'];
    await run(client, 'auth ann pw', ...lines, 'multi', ...lines, 'exec');
    const denied = [
      'permission NOPERM ann get b',
      `plugin ${plugins[0]!.name} NOPERM ann del a`,
      'permission NOPERM ann incr a',
    ];
    expect(seen).toEqual([...denied, ...denied]);
  });

  test('sees the denials of tenants', async () => {
    const { audit, seen } = createAudit();
    const { proxy, connect } = await startProxy(servers, {
      authenticate: ({ password }) =>
        Promise.resolve(password === 'pw' ? { keyPrefix: 't:' } : null),
      plugins: [audit],
    });
    await run(await connect(proxy.standaloneAddress), 'auth t secret', 'auth t pw', 'monitor');
    expect(seen).toEqual([
      'login t WRONGPASS auth (redacted) (redacted)',
      'permission NOPERM default monitor',
    ]);
  });

  test('sees a blocked command that loses its permission', async () => {
    const { audit, seen } = createAudit();
    const { proxy, client } = await startProxy(servers, { plugins: [audit] }, { users });
    await client.send(encodeLines(['auth ann pw', 'blpop a 0']));
    await read(client, 1);
    const changed = { users: [createUser('ann', 'on >pw +@all')], epoch: 2, roles: false };
    await setCluster(proxy, [[servers[0]!.address, '0-16383']], changed);
    await read(client, 1);
    expect(seen).toEqual(['permission NOPERM ann blpop a 0']);
  });

  test('can close the client, and changes no reply if it fails', async () => {
    const plugins: ProxyPlugin[] = [
      { name: 'a', onDenied: () => Promise.reject(new Error('a')) },
      { name: 'b', onDenied: () => JSON.parse('') as unknown },
      { name: 'c', onDenied: (_, __, from) => from.close() },
    ];
    const { proxy, client } = await startProxy(servers, { plugins }, { users });
    expect(await run(client, 'get a')).toEqual(['NOAUTH Authentication required.']);
    await expect.poll(() => proxy.clientCount).toBe(0);
  });
});
