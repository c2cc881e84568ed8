/**
 * An unknown command that replaces each command of a transaction for a server that rejects MULTI, so that none of them
 * runs on its own. The server's error repeats the name.
 */
export const WITHHELD_COMMAND = 'undermoon-needs-multi';
