import { createJsonStorage } from '@undermoon/broker-core';
import sqlite from 'node-sqlite3-wasm';

/** Keeps the broker's metadata in one row of an SQLite database. */
export function createSqliteStorage(file) {
  const db = new sqlite.Database(file);
  // The broker acknowledges a change as soon as `save` returns, so the commit must reach the disk.
  db.exec('PRAGMA synchronous = EXTRA');
  db.exec('CREATE TABLE IF NOT EXISTS metadata (id INTEGER PRIMARY KEY, json TEXT NOT NULL)');
  return createJsonStorage({
    load: () => db.get('SELECT json FROM metadata')?.json ?? null,
    save: (json) => db.run('REPLACE INTO metadata VALUES (1, ?)', [json]),
    close: () => db.close(),
  });
}
