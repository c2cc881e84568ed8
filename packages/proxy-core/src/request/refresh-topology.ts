/**
 * The command with which an event loop makes the control loop check the upstream's topology, through
 * `AdminCommands.execute`. Clients cannot send it, because it is not in the command table.
 */
export const REFRESH_TOPOLOGY = 'REFRESH-TOPOLOGY';
