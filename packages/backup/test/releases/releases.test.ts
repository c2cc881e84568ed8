// Every later release must read what record.ts has recorded from real builds.
import { Buffer } from 'node:buffer';
import { readdirSync, readFileSync } from 'node:fs';

import { toAddress } from '@undermoon/admin/internal';
import { metaStoreSchema } from '@undermoon/broker-api';
import { findEngine, startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';

import { openArchive } from '../../src/archive/archive.ts';
import { ImportRecords } from '../../src/import/import-records.ts';
import { LogReader } from '../../src/standby/log-path.ts';
import { Points } from '../../src/standby/points.ts';
import { parsePosition } from '../../src/standby/position.ts';
import { verifyBackup } from '../../src/index.ts';

const RELEASES = readdirSync(import.meta.dirname).filter((name) => /^\d/.test(name));

describe.each(RELEASES)('the records of release %s', (release) => {
  const folder = `${import.meta.dirname}/${release}`;
  const options = { location: `${folder}/archive`, key: { file: `${folder}/backup.key` } };
  const readJson = (name: string): unknown => JSON.parse(readFileSync(`${folder}/${name}`, 'utf8'));

  async function restoreRecords(name: string) {
    const server = await startRedis();
    const client = new Redis(server.port, server.host, { db: 15 });
    onTestFinished(() => (client.disconnect(), server.stop()));
    for (const [key, dump] of Object.entries(readJson(name) as Record<string, string>))
      await client.restore(key, 0, Buffer.from(dump, 'base64'));
    return { server, client };
  }

  it("knows the broker's records of both sites, and the mark of their switchover", async () => {
    const [standby, superseded] = ['standby', 'superseded'].map((name) =>
      metaStoreSchema.parse(readJson(`${name}-dump.json`)),
    );
    const archive = await openArchive(options);
    expect([...standby!.backups!.values()]).toMatchObject([
      { standby: { archiveId: archive.manifest.id, report: { phase: 'following' } } },
    ]);
    expect([...superseded!.backups!.values()]).toMatchObject([{ isSuperseded: true }]);
    const [{ id: clusterId } = {}] = standby!.clusters.values();
    expect(await archive.readPromotion()).toMatchObject({ clusterId, isFinal: true });
    const other = { clusterId: 'other', time: 0, isFinal: false };
    expect(await archive.writePromotion(other, 'bounds/newest')).toBe(false);
    expect(
      await verifyBackup({ ...options, replay: true, engine: findEngine().path }),
    ).toMatchObject({ problems: [], replays: 1 });
  });

  it("continues from a standby's position", async () => {
    const { client } = await restoreRecords('standby.json');
    const text = await client.get('undermoon:standby');
    const position = parsePosition(text, (JSON.parse(text!) as { lineage: string }).lineage)!;
    const archive = await openArchive(options);
    const { marks } = await new Points(undefined).fetchNewest(archive);
    expect(position.offset).toBeGreaterThan(0);
    const path = await new LogReader().findPath(archive, position, marks[0]!);
    expect(path?.pieces.at(-1)?.to ?? position.offset).toBe(marks[0]!.offset);
    expect(path?.passesSnapshot).toBe(false);
  });

  it('knows which keys an import has written', async () => {
    const { server, client } = await restoreRecords('import.json');
    const headers = Object.entries(await client.hgetall('undermoon:imported')).filter(
      ([field]) => !field.includes('/'),
    );
    const source = JSON.parse(headers[0]![1]) as Parameters<
      ImportRecords['findEarlier']
    >[0][number];
    const target = {
      nodes: [{ address: toAddress(server.address) }],
      access: { credentials: null, tls: null },
    };
    const records = new ImportRecords(
      target as unknown as ConstructorParameters<typeof ImportRecords>[0],
      'new',
    );
    const [earlier] = await records.findEarlier([source], [], false);
    expect(['imported', 'other', 'own'].map((key) => earlier?.keys?.has(key))).toEqual([
      true,
      true,
      false,
    ]);
  });
});
