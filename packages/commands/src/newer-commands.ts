/**
 * The commands of Redis 8.8 and Valkey 9.1 that the command table lacks and whose only key is the first argument, in
 * lower case. The proxy discovers commands from its servers; this list is for ACL rules and scripts, which cannot wait
 * for that.
 */
export const NEWER_KEY_COMMANDS: readonly string[] = `arcount ardel ardelrange arget argetrange
  argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring arscan arseek arset delex
  delifeq digest hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat
  hpexpiretime hpttl hsetex httl increx vadd vcard vdim vemb vgetattr vinfo vismember vlinks
  vrandmember vrange vrem vsetattr vsim xackdel xcfgset xdelex xidmprecord xnack`.split(/\s+/);
