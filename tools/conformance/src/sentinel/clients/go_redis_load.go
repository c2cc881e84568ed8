// client-process.ts describes the environment and the output.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	database, _ := strconv.Atoi(os.Getenv("DATABASE"))
	options := &redis.FailoverOptions{
		SentinelAddrs:    strings.Split(os.Getenv("SENTINELS"), ","),
		MasterName:       os.Getenv("MASTER_NAME"),
		DB:               database,
		Password:         os.Getenv("PASSWORD"),
		SentinelPassword: os.Getenv("SENTINEL_PASSWORD"),
	}
	if ca, err := os.ReadFile(os.Getenv("CA_FILE")); err == nil {
		options.TLSConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		options.TLSConfig.RootCAs.AppendCertsFromPEM(ca)
	}
	if os.Getenv("TIMEOUTS") != "" {
		// go-redis gives up a silent Sentinel only if a lookup fails before the dial that needs it times out.
		options.ReadTimeout = time.Second
		options.MaxRetries = -1
	}
	var client redis.Cmdable
	if address := os.Getenv("CLUSTER"); address == "" {
		client = redis.NewFailoverClient(options)
	} else {
		client = redis.NewClusterClient(&redis.ClusterOptions{
			Addrs:     []string{address},
			Password:  options.Password,
			TLSConfig: options.TLSConfig,
		})
	}

	fmt.Println("version", redis.Version())
	for number := 0; ; number++ {
		key := fmt.Sprintf("%s{%c}", os.Getenv("KEY_PREFIX"), "abc"[number%3])
		if err := client.RPush(context.Background(), key, number).Err(); err != nil {
			fmt.Println("failed", err)
		} else {
			fmt.Println("acknowledged", number)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
