// The scripts that measure keys. Each is one line without double quotes, so that MONITOR prints it unchanged.
import { RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';

export const MEASURE_BATCH_KEYS = 400;

/** The first argument of both scripts. As a reserved name, it keeps them out of `SLOWLOG GET`. */
export const MEASURE_TAG: string = `${RESERVED_KEY_PREFIX}measure`;

/**
 * Measures a key without touching its access time. By default, MEMORY USAGE extrapolates a collection from five
 * elements, which is too coarse for a large one.
 */
const MEASURE = `
  local function measure(key)
    local size = redis.call('MEMORY', 'USAGE', key) or 0
    if size > 65536 then size = redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 100) or 0 end
    return size
  end`;

/** Takes a cursor and a page size after the tag. Returns the next cursor, a page of keys and their sizes. */
export const MEASURE_PAGE: string = toOneLine(`${MEASURE}
  local page = redis.call('SCAN', ARGV[2], 'COUNT', ARGV[3])
  local sizes = {}
  for i, key in ipairs(page[2]) do sizes[i] = measure(key) end
  return {page[1], page[2], sizes}`);

/** Takes keys. Returns the size and the type of each. */
export const MEASURE_KEYS: string = toOneLine(`${MEASURE}
  local found = {}
  for i = 2, #ARGV do found[i - 1] = {measure(ARGV[i]), redis.call('TYPE', ARGV[i]).ok} end
  return found`);

function toOneLine(script: string): string {
  return script.trim().replaceAll(/\s+/g, ' ');
}
