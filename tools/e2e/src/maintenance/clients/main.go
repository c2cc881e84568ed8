// Load for `pnpm e2e maintenance` with go-redis. See load-process.ts for the line protocol.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const workers = 2
const keys = 16

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		name, address := fields[0], fields[1]
		var client redis.UniversalClient
		if name == "cluster" {
			client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{address}})
		} else {
			client = redis.NewClient(&redis.Options{Addr: address})
		}
		for worker := range workers {
			go work(client, name, worker)
		}
	}
}

func work(client redis.UniversalClient, name string, worker int) {
	counts := map[string]int64{}
	for round := 0; ; round++ {
		key := fmt.Sprintf("go:%s:%d:%d", name, worker, round%keys)
		if err := check(client, key, strconv.Itoa(round), counts); err != nil {
			delete(counts, key)
			fmt.Printf("%s failed %q\n", name, err)
		} else {
			fmt.Println(name, "ok")
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func check(client redis.UniversalClient, key, value string, counts map[string]int64) error {
	ctx := context.Background()
	pipeline := client.Pipeline()
	pipeline.Set(ctx, key, value, 0)
	pipelined := pipeline.Get(ctx, key)
	if _, err := pipeline.Exec(ctx); err != nil {
		return err
	}
	read, err := client.Get(ctx, key).Result()
	if err != nil {
		return err
	}
	if pipelined.Val() != value || read != value {
		return fmt.Errorf("wrong value: wrote %s, read %s and %s", value, pipelined.Val(), read)
	}
	count, err := client.Incr(ctx, key+":count").Result()
	if err != nil {
		return err
	}
	if last, ok := counts[key]; ok && count != last+1 {
		return fmt.Errorf("wrong value: INCR went from %d to %d", last, count)
	}
	counts[key] = count
	return nil
}
