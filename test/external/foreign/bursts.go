// Sends bursts of unary calls with grpc-go, and prints how they ended as one line of JSON.
//
// The server is suspended while each burst is sent, so that it is overloaded on any machine.
// Standard input is the encoded request. Build this file in the module of examples/go.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	sendTime = 100 * time.Millisecond
	patience = 3 * time.Minute
)

var (
	address  = flag.String("address", "", "the server's address")
	pid      = flag.Int("pid", 0, "the server's process")
	method   = flag.String("method", "", "the path of a unary method")
	clients  = flag.Int("clients", 6, "the number of clients, each with one connection")
	burst    = flag.Int("burst", 250, "the calls that each client starts at once")
	rounds   = flag.Int("rounds", 1, "the number of bursts")
	pause    = flag.Duration("pause", 0, "the time before each burst")
	expiring = flag.Int("expiring", 0, "the bursts after each one whose calls expire, and are not reported")

	request     = &emptypb.Empty{}
	connections []*grpc.ClientConn
)

func main() {
	flag.Parse()
	if *pid <= 0 {
		log.Fatal("-pid is required")
	}
	encoded, err := io.ReadAll(os.Stdin)
	check(err)
	request.ProtoReflect().SetUnknown(encoded)

	var dials atomic.Int64
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		dials.Add(1)
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	})
	for range *clients {
		connection, err := grpc.NewClient(*address, grpc.WithTransportCredentials(insecure.NewCredentials()), dial)
		check(err)
		connections = append(connections, connection)
	}
	send(1, patience, check).Wait()

	var mutex sync.Mutex
	results := map[string]int{}
	for range *rounds {
		time.Sleep(*pause)
		check(syscall.Kill(*pid, syscall.SIGSTOP))
		calls := send(*burst, patience, func(err error) {
			mutex.Lock()
			defer mutex.Unlock()
			results[status.Code(err).String()+": "+status.Convert(err).Message()]++
		})
		time.Sleep(sendTime)
		for range *expiring {
			send(*burst, sendTime, func(error) {}).Wait()
		}
		check(syscall.Kill(*pid, syscall.SIGCONT))
		calls.Wait()
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"dials": dials.Load(), "results": results}))
}

// send starts count calls on each connection.
func send(count int, timeout time.Duration, done func(error)) *sync.WaitGroup {
	var calls sync.WaitGroup
	for _, connection := range connections {
		for range count {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), timeout)
				defer cancel()
				done(connection.Invoke(ctx, *method, request, &emptypb.Empty{}))
			})
		}
	}
	return &calls
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
