import { expect, test } from 'vitest';
import { TopicRegistry } from './topic-registry.ts';

test('creates a topic with its first subscription and removes it with the last', () => {
  const book = new TopicRegistry<string>();
  const topic = book.retain('channel', 'a', true);
  expect(book.retain('channel', 'a', false)).toBe(topic);
  expect([topic.refCount, topic.clusterWideRefCount]).toEqual([2, 1]);
  book.release(topic, true);
  expect([topic.refCount, topic.clusterWideRefCount]).toEqual([1, 0]);
  expect(book.find('channel', 'a')).toBe(topic);
  book.release(topic, false);
  expect(book.find('channel', 'a')).toBeUndefined();
  expect([...book.all('channel')]).toEqual([]);
});

test('lists and counts only confirmed clients, not other proxies', () => {
  const book = new TopicRegistry<string>();
  const topics = ['a', 'b', 'c'].map((name) => book.retain('channel', name, true));
  book.addSubscriber(topics[0]!, 'client', false);
  book.addSubscriber(topics[0]!, 'other', false);
  book.addSubscriber(topics[1]!, 'proxy', true);
  expect(book.listActiveNames('channel', null)).toEqual(['a']);
  expect(['a', 'b', 'c', 'd'].map((name) => book.memberCount('channel', name))).toEqual([
    2, 0, 0, 0,
  ]);
  book.removeSubscriber(topics[0]!, 'client');
  expect(book.countActive('channel')).toBe(1);
  book.removeSubscriber(topics[0]!, 'other');
  book.removeSubscriber(topics[0]!, 'other');
  expect(book.countActive('channel')).toBe(0);
});

test('lists the channel and the patterns that match a message', () => {
  const book = new TopicRegistry<string>();
  const add = (kind: 'channel' | 'pattern', name: string, client: string): void =>
    book.addSubscriber(book.retain(kind, name, true), client, false);
  add('channel', 'news', 'x');
  add('pattern', 'n*', 'x');
  add('pattern', 'n*', 'y');
  add('pattern', '[^n]*', 'z');
  const list = (channel: string, isSharded = false): string[] =>
    book.listMatching(Buffer.from(channel), isSharded).map(({ name }) => name);
  expect(list('news')).toEqual(['news', 'n*']);
  expect(list('other')).toEqual(['[^n]*']);
  expect(list('news', true)).toEqual([]);
  expect(book.listActiveNames('pattern', 'n?')).toEqual(['n*']);
});
