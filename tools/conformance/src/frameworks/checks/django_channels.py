"""Both Redis channel layers of Django Channels."""

import asyncio
import os

from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from redis import Redis

import checks

URL = os.environ["REDIS_URL"]
MESSAGE = {"type": "chat.message", "text": "hello"}


async def exchange(layer_class):
    # Each layer stands for one server process.
    layers = [layer_class(hosts=[URL]) for _ in range(4)]
    members = [(layer, await layer.new_channel()) for layer in layers]
    for layer, channel in members:
        await layer.group_add("room", channel)
    # The Pub/Sub layer does not wait for its subscriptions to be confirmed.
    while layer_class is RedisPubSubChannelLayer and count_subscribers() < len(members):
        await asyncio.sleep(0.01)
    await layers[0].group_send("room", MESSAGE)
    for layer, channel in members:
        assert await layer.receive(channel) == MESSAGE
        await layers[0].send(channel, {"type": "direct"})
        assert await layer.receive(channel) == {"type": "direct"}
    for layer in layers:
        await layer.flush()


def count_subscribers():
    return Redis.from_url(URL).pubsub_numsub("asgi__group__room")[0][1]


def the_default_layer_delivers_messages_and_flushes():
    asyncio.run(asyncio.wait_for(exchange(RedisChannelLayer), 60))
    assert Redis.from_url(URL).keys() == []


def the_pubsub_layer_delivers_messages():
    asyncio.run(asyncio.wait_for(exchange(RedisPubSubChannelLayer), 60))


checks.run([the_default_layer_delivers_messages_and_flushes, the_pubsub_layer_delivers_messages])
