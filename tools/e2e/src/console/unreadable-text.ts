/** Wrapped text counts as squeezed if it has three lines or more in a column narrower than this. */
const COLUMN_PX_MIN = 150;

/** An expression for the page that lists the visible texts that are cut off at the side, or squeezed into a narrow column. */
export const LIST_UNREADABLE_TEXT = `(() => {
  const found = [];
  const walker = document.createTreeWalker(document.querySelector('dialog[open]') ?? document.body, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const text = walker.currentNode.data.trim();
    const ancestors = [];
    for (let each = walker.currentNode.parentElement; each; each = each.parentElement) ancestors.push(each);
    const isShown = ancestors[0].checkVisibility({ visibilityProperty: true }) &&
      ancestors.every((each) => getComputedStyle(each).clipPath === 'none');
    if (text === '' || !isShown) continue;
    const range = new Range();
    range.selectNode(walker.currentNode);
    const { left, right, width } = range.getBoundingClientRect();
    const frames = ancestors
      .filter((each) => getComputedStyle(each).overflowX !== 'visible' || each.matches('body, button, .card, .proxy, .toast'))
      .map((each) => each.getBoundingClientRect());
    if (frames.some((frame) => left < frame.left - 1 || right > frame.right + 1)) found.push('cut off: ' + text);
    const lines = new Set([...range.getClientRects()].map(({ top }) => top)).size;
    if (lines >= 3 && width < ${COLUMN_PX_MIN}) found.push('squeezed: ' + text);
  }
  return found;
})()`;
