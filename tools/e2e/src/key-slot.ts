export { keySlot, SLOT_COUNT, slotTags } from '@undermoon/testkit';
