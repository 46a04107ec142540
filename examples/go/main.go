// This program validates the tokens on its standard input and prints one result for each. A line
// holds a tenant, a token and, optionally, the client ids to accept.
package main

//go:generate npx --yes @bufbuild/buf@1 generate

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "example.com/coatcheck/gen/coatcheck/v1"
	"example.com/coatcheck/sessioncache"
)

var (
	address = flag.String("address", "127.0.0.1:7443", "`address` of the authority")
	watch   = flag.String("watch", "", "`address` of the authority to watch for revocations (optional)")
	size    = flag.Int("size", 10_000, "maximum number of cached sessions")
	timeout = flag.Duration("timeout", time.Second, "deadline of a validation")
)

func main() {
	flag.Parse()
	key, err := readServiceKey()
	if err != nil {
		log.Fatal(err)
	}
	cache, err := sessioncache.New(dial(*address, key), *size)
	if err != nil {
		log.Fatal(err)
	}
	if *watch != "" {
		conn := dial(*watch, key)
		go func() {
			for {
				log.Print(cache.Watch(context.Background(), conn))
				time.Sleep(time.Second + rand.N(time.Second))
			}
		}()
	}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		fmt.Println(validate(cache, strings.Fields(lines.Text())))
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}

func validate(cache *sessioncache.Cache, fields []string) string {
	if len(fields) < 2 {
		return "usage: <tenant> <token> [<client id>...]"
	}
	ctx, cancel := context.WithTimeout(context.Background(), *timeout)
	defer cancel()
	session, err := cache.Validate(ctx, &pb.ValidateSessionRequest{
		TenantId:          fields[0],
		Token:             fields[1],
		AudienceClientIds: fields[2:],
	})

	var rejected *sessioncache.RejectedError
	switch {
	case err == nil:
		return fmt.Sprintf("valid: %q", session.GetSubject())
	case errors.As(err, &rejected): // HTTP 401
		return fmt.Sprintf("invalid: %v", rejected.Outcome)
	default: // HTTP 503
		return fmt.Sprintf("unavailable: %v", err)
	}
}

// dial connects without TLS, which suits only a development authority.
func dial(address string, key serviceKey) *grpc.ClientConn {
	conn, err := grpc.NewClient(address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithPerRPCCredentials(key))
	if err != nil {
		log.Fatal(err)
	}
	return conn
}
