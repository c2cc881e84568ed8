/** One RPUSH. Its element is its number among those for its list. */
export interface Push {
  /** The reply: the length of the list. Null: the client reported an error. */
  readonly length: number | null;
  /** Whether a process was dead meanwhile. Stock clients send a command again whose connection broke. */
  readonly isInFault: boolean;
}

/** What is wrong with the elements of a list after these pushes, which were sent one after another; null: nothing. */
export function flawOf(pushes: readonly Push[], elements: readonly number[]): string | null {
  const stranger = elements.find((element) => pushes[element] === undefined);
  if (stranger !== undefined) return `nobody pushed ${stranger}`;
  let lengthBefore = 0;
  for (const [element, { length, isInFault }] of pushes.entries()) {
    const isDoubled = elements.indexOf(element) !== elements.lastIndexOf(element);
    if (isDoubled && !isInFault) return `${element} is there twice`;
    if (length === null) continue;
    if (elements[length - 1] !== element) return `${element} was acknowledged at place ${length}`;
    if (length <= lengthBefore) return `${element} is before an earlier element`;
    lengthBefore = length;
  }
  return null;
}
