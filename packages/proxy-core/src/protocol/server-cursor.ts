// A cursor is valid only on the process that returned it, because each has its own hash seed. So the proxy marks it with
// that server, and starts the iteration over if another one gets it: a scan may repeat elements, but must not miss any.
//
//   bit 52: set   bit 51 … 36: hash of the server's process, or 0 for any server   bit 35 … 0: the server's cursor
//
// Redis ignores the bits above the size of its hash table, so a marked cursor is forwarded unchanged, and also works in
// scripts. It fits a JavaScript number. The cursors of Kvrocks are larger, and stay as they are.
import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { crc16 } from '@undermoon/slots';

const MARK = 2 ** 52;
const CURSOR_LIMIT = 2 ** 36;
/** The start of a page (the reply to one step of a scan). It captures the next cursor. */
const PAGE_HEAD = /^\*2\r\n\$\d+\r\n(\d{1,11})\r\n/;
const { SCAN, HSCAN, SSCAN, ZSCAN } = COMMAND_ID;

/** An empty page whose cursor starts the iteration again. */
export const RESTART_PAGE: Buffer = Buffer.from(`${formatHead(MARK)}*0\r\n`);

export function hasCursor(id: number): boolean {
  return id === SCAN || id === HSCAN || id === SSCAN || id === ZSCAN;
}

/** Returns the client's reply, given the cursor that it has sent and the reply of the server `process`. */
export function markPage(cursor: string, reply: Buffer, process: string): Buffer {
  const [head, next] = PAGE_HEAD.exec(reply.toString('latin1', 0, 24)) ?? [];
  // An error, or a cursor that leaves no room for the mark.
  if (head === undefined || Number(next) >= CURSOR_LIMIT) return reply;
  // Compare the upper bits of the client's cursor with those that stand for this server.
  const own = MARK + (1 + (crc16(process) % 0xff_ff)) * CURSOR_LIMIT;
  const given = Number(cursor) - (Number(cursor) % CURSOR_LIMIT);
  // The cursor is marked for another server. An unmarked one, or `MARK` itself, is valid on any.
  if (given > MARK && given < 2 * MARK && given !== own) return RESTART_PAGE;
  // Clients recognize the end of the iteration by an unmarked 0.
  if (next === '0') return reply;
  return Buffer.concat([Buffer.from(formatHead(own + Number(next))), reply.subarray(head.length)]);
}

function formatHead(cursor: number): string {
  return `*2\r\n$${String(cursor).length}\r\n${cursor}\r\n`;
}
