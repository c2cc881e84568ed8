import assert from 'node:assert/strict';
import { toClusterName } from '@undermoon/admin/internal';
import { KINDS } from '@undermoon/kubernetes-client';
import type { Scenario } from '../scenario.ts';
import { removeAll } from './objects.ts';

const STEP_MS = 180_000;
const APP = { name: 'app', rules: '~app:* +get', passwordSecret: { name: 'secure-app' } };

/** Scenarios for credentials, TLS and ACL users. */
export const SECURITY: readonly Scenario[] = [
  {
    name: 'users are reconciled over TLS, and no credential appears outside a Secret',
    needs: [],
    run: async (scene) => {
      const { kubernetes } = scene.target;
      const tls = { secretName: 'secure-tls' };
      const cluster = scene.cluster('secure', { tls, users: [APP] });
      await cluster.apply();
      await cluster.untilStatus('the missing certificate is reported', STEP_MS, ({ message }) =>
        message.includes('the Secret secure-tls is missing'),
      );
      const ca = await cluster.issueCertificate(tls.secretName);
      await cluster.apply({ deletionPolicy: 'Delete' });
      await cluster.untilReady(STEP_MS);
      assert.equal(
        await cluster.untilCondition('UsersSynced', 'InvalidUser', STEP_MS),
        'user app: the Secret secure-app is missing',
      );

      const name = toClusterName(cluster.name);
      const broker = await cluster.connectToBroker(ca);
      const listUsers = async (): Promise<readonly string[]> =>
        (await broker.users(name)).users.map((user) => `${user.name} ${user.maxConnections}`);
      try {
        await broker.setUser(name, 'manual', { rules: ['on', '>manual-password'] });
        await cluster.applySecret('secure-app', { password: 'app-password' });
        await cluster.apply({ users: [{ ...APP, maxConnections: 7 }] });
        assert.equal(await cluster.untilCondition('UsersSynced', 'Synced', STEP_MS), '');
        assert.deepEqual(await listUsers(), ['app 7', 'manual 0']);
        await cluster.apply({ users: [] });
        assert.equal(await cluster.untilCondition('UsersSynced', 'Synced', STEP_MS), '');
        assert.deepEqual(await listUsers(), ['manual 0']);
      } finally {
        await broker.close();
      }

      const kinds = [KINDS.statefulSet, KINDS.deployment, KINDS.pod, KINDS.configMap];
      const filter = { namespace: scene.namespace };
      const objects = await Promise.all(kinds.map((kind) => kubernetes.list(kind, filter)));
      const text = JSON.stringify([objects, await cluster.object()]);
      for (const key of ['password', 'control-password', 'redis-password', 'broker-token']) {
        assert(!text.includes(await cluster.readCredential(key)), `${key} is exposed`);
      }
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'with TLS, proxies reach their own Redis servers over Unix sockets',
    needs: ['running pods'],
    run: async (scene) => {
      const tls = { secretName: 'sockets-tls' };
      const cluster = scene.cluster('sockets', { tls, deletionPolicy: 'Delete' });
      const ca = await cluster.issueCertificate(tls.secretName);
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      const pods = await cluster.pods('storage');
      assert.notEqual(pods.length, 0);
      for (const pod of pods)
        assert.match(await cluster.listRedisClients(pod, 7001, ca), / flags=U /);
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'a cluster uses the credentials that the user supplies, and leaves their Secret',
    needs: [],
    run: async (scene) => {
      const credentialsSecret = 'supplied-passwords';
      const cluster = scene.cluster('supplied', { credentialsSecret });
      const keys = ['password', 'control-password', 'redis-password', 'broker-token'];
      const values = Object.fromEntries(keys.map((key) => [key, `my-own-${key}\nnext-${key}\n`]));
      await cluster.applySecret(credentialsSecret, values);
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      await removeAll(scene, cluster);
      assert.equal(await cluster.readCredential('password'), values['password']);
    },
  },
];
