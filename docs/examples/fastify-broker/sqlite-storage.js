import { DatabaseSync } from 'node:sqlite';
import { createJsonStorage } from '@undermoon/broker-core';

/** Keeps the broker's metadata in one row of an SQLite database. */
export function createSqliteStorage(file) {
  const db = new DatabaseSync(file);
  // The broker acknowledges a change as soon as `save` returns, so the commit must reach the disk.
  db.exec('PRAGMA synchronous = EXTRA');
  db.exec('CREATE TABLE IF NOT EXISTS metadata (id INTEGER PRIMARY KEY, json TEXT NOT NULL)');
  return createJsonStorage({
    load: () => db.prepare('SELECT json FROM metadata').get()?.json ?? null,
    save: (json) => db.prepare('REPLACE INTO metadata VALUES (1, ?)').run(json),
    close: () => db.close(),
  });
}
