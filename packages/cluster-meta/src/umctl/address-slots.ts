import type { TaggedSlots } from '../migration.ts';
import type { NodeAddress } from '../node-address.ts';
import type { AddressSlots } from './commands.ts';
import { pushTaggedSlots, readTaggedSlots } from './tagged-slots.ts';
import { within, ArgsError, type ArgCursor } from './arg-cursor.ts';

/** Appends one `<address> <slots>` item per entry of `slots`. Addresses without slots are omitted. */
export function pushAddressSlots(args: string[], list: readonly AddressSlots[]): void {
  for (const { address, slots } of list) {
    for (const item of slots) {
      args.push(address);
      pushTaggedSlots(args, item);
    }
  }
}

/** A section of a command that lists addresses. */
export interface AddressSection {
  /** The section name used in error messages. */
  readonly name: string;
  /** Maximum number of addresses. */
  readonly nodesMax: number;
  /** Checks whether an argument starts another section. */
  readonly isEnd: (arg: string) => boolean;
}

/** Reads items up to the next section or the end, grouping them by address. */
export function readAddressSlots(
  cursor: ArgCursor,
  { name, nodesMax, isEnd }: AddressSection,
): readonly AddressSlots[] {
  const lists = new Map<NodeAddress, TaggedSlots[]>();
  let count = 0;
  for (let arg = cursor.peek(); arg !== undefined && !isEnd(arg); arg = cursor.peek()) {
    within(`${name}[${count}]`, () => {
      const address = cursor.address('address');
      const list = lists.get(address) ?? [];
      lists.set(address, list);
      if (lists.size > nodesMax) throw new ArgsError(`more than ${nodesMax} addresses`);
      list.push(readTaggedSlots(cursor));
    });
    count += 1;
  }
  return Array.from(lists, ([address, slots]) => ({ address, slots }));
}
