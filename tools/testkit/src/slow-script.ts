/**
 * Returns a Lua script that runs for at least `durationMs`, and returns "done". In the scripts of newer servers, `TIME`
 * stands still until clients get `BUSY`, so it uses their `os.clock`. That counts CPU time, and is slower under load.
 */
export function buildSlowScript(durationMs: number): string {
  return [
    "local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end",
    // In the proxy's sandbox, `_G` is a view, in which `rawget` finds nothing.
    'pcall(function() now = _G.os.clock end)',
    `local start = now() repeat until now() - start > ${durationMs / 1000} return 'done'`,
  ].join(' ');
}
