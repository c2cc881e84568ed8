import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { onProcessExit } from './exit-cleanup.ts';

/** Like a search module, it keeps its one index outside the keyspace, in memory and in snapshots. It finds all keys. */
export const SEARCH_MODULE = `
static int (*get)(const char *, void *), (*integer)(void *, long long), (*array)(void *, long);
static int (*simple)(void *, const char *), (*error)(void *, const char *), (*replicate)(void *);
static unsigned long long (*size)(void *), (*load)(void *), exists;
static void (*save)(void *, unsigned long long);
static int add(void *context) { exists = 1; replicate(context); return simple(context, "OK"); }
static int drop(void *context) { exists = 0; replicate(context); return simple(context, "OK"); }
static int list(void *context) { array(context, exists); return exists ? simple(context, "notes") : 0; }
static int search(void *context) { return exists ? integer(context, size(context)) : error(context, "no such index"); }
static int loadIndex(void *io) { exists = load(io); return 0; }
static void saveIndex(void *io) { save(io, exists); }
int RedisModule_OnLoad(void **context) {
  static struct { unsigned long long version; void *ofKeys[6], *load, *save; int when; } type = { 2, { 0 }, loadIndex, saveIndex, 1 };
  void (*describe)(void *, const char *, int, int), *(*define)(void *, const char *, int, void *);
  int (*create)(void *, const char *, void *, const char *, int, int, int);
  get = context[0];
  get("RedisModule_SetModuleAttribs", &describe);
  get("RedisModule_CreateDataType", &define);
  get("RedisModule_CreateCommand", &create);
  get("RedisModule_ReplyWithLongLong", &integer);
  get("RedisModule_ReplyWithArray", &array);
  get("RedisModule_ReplyWithSimpleString", &simple);
  get("RedisModule_ReplyWithError", &error);
  get("RedisModule_ReplicateVerbatim", &replicate);
  get("RedisModule_DbSize", &size);
  get("RedisModule_LoadUnsigned", &load);
  get("RedisModule_SaveUnsigned", &save);
  describe(context, "search", 1, 1);
  return !define(context, "ft_index0", 0, &type) || create(context, "FT.CREATE", add, "write", 0, 0, 0) ||
    create(context, "FT.DROPINDEX", drop, "write", 0, 0, 0) || create(context, "FT._LIST", list, "readonly", 0, 0, 0) ||
    create(context, "FT.SEARCH", search, "readonly", 0, 0, 0);
}`;

/** Compiles the C source of a Redis module with `cc`. Returns its path, in a folder that lasts until the process exits. */
export function compileModule(source: string): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon modules-'));
  onProcessExit(() => rmSync(folder, { recursive: true, force: true }));
  const file = path.join(folder, 'tiny.so');
  execFileSync('cc', ['-shared', '-fPIC', '-o', file, '-xc', '-'], { input: source });
  return file;
}
