// Client-side caching with rueidis.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/rueidis"
)

func main() {
	checkCache("OPTIN")
	checkCache("BCAST", "PREFIX", "user:")
}

func checkCache(tracking ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	options := rueidis.MustParseURL(os.Getenv("REDIS_URL"))
	writer, err := rueidis.NewClient(options)
	must(err)
	defer writer.Close()
	options.ClientTrackingOptions = tracking
	reader, err := rueidis.NewClient(options)
	must(err)
	defer reader.Close()

	// Entries outlive the test, so only an invalidation can change a cached value.
	awaitCached := func(key, expected string) {
		for {
			must(ctx.Err())
			reply := reader.DoCache(ctx, reader.B().Get().Key(key).Cache(), time.Hour)
			value, err := reply.ToString()
			must(err)
			if value == expected && reply.IsCacheHit() {
				return
			}
			time.Sleep(time.Millisecond)
		}
	}
	keys := []string{"user:1", "user:2", "user:3", "user:4"}
	for _, value := range []string{"old", "new"} {
		for _, key := range keys {
			must(writer.Do(ctx, writer.B().Set().Key(key).Value(value).Build()).Error())
			awaitCached(key, value)
		}
	}
	fmt.Println("ok: writes invalidate the cache with", tracking[0])
	must(writer.Do(ctx, writer.B().Flushdb().Build()).Error())
	for _, key := range keys {
		awaitCached(key, "")
	}
	fmt.Println("ok: FLUSHDB invalidates the cache with", tracking[0])
}

func must(err error) {
	if err != nil && !rueidis.IsRedisNil(err) {
		panic(err)
	}
}
