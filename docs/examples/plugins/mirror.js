/** Repeats successful writes on the server or cluster at `url`, with the stock plugin. */
export const mirror = (url) => ({ use: 'mirror', url });
