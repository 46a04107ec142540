// This program validates the tokens on its standard input and prints one result for each. A line
// holds a tenant, a token and, optionally, the client ids to accept. With -listen, it is an HTTP
// service instead.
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
	"google.golang.org/grpc/backoff"

	pb "example.com/coatcheck/gen/coatcheck/v1"
	"example.com/coatcheck/sessioncache"
)

var (
	address = flag.String("address", "127.0.0.1:7443", "`address` of the authority")
	watch   = flag.String("watch", "", "`address` of the authority to watch for revocations (optional)")
	size    = flag.Int("size", 10_000, "maximum number of cached sessions")
	timeout = flag.Duration("timeout", time.Second, "deadline of a validation")

	acceptDelegation = flag.Bool("accept-delegation", false, "accept delegation tokens too")
)

func main() {
	flag.Parse()
	key, err := readServiceKey()
	if err != nil {
		log.Fatal(err)
	}
	var options []sessioncache.Option
	if *acceptDelegation {
		options = append(options, sessioncache.AcceptDelegation())
	}
	cache, err := sessioncache.New(dial(*address, key), *size, options...)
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
	if *listen != "" {
		log.Fatal(serve(cache))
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
		return "invalid: " + rejected.Code()
	default: // HTTP 503
		return fmt.Sprintf("unavailable: %v", err)
	}
}

func dial(address string, key serviceKey) *grpc.ClientConn {
	transport, err := transportCredentials()
	if err != nil {
		log.Fatal(err)
	}
	// By default, the delay between reconnects grows to 120 s. Without MinConnectTimeout, the
	// delay would limit each handshake too.
	connect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 20 * time.Second}
	connect.Backoff.MaxDelay = 2 * time.Second
	conn, err := grpc.NewClient(address,
		grpc.WithConnectParams(connect),
		grpc.WithTransportCredentials(transport),
		grpc.WithDefaultServiceConfig(sessioncache.ServiceConfig),
		grpc.WithPerRPCCredentials(key))
	if err != nil {
		log.Fatal(err)
	}
	return conn
}
