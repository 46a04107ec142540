// A gRPC server with the default options, which accepts any unary call with a signed session.
//
// Build this file in the module of examples/go.
package main

import (
	"fmt"
	"log"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

func respond(_ any, stream grpc.ServerStream) error {
	if metadata.ValueFromIncomingContext(stream.Context(), "coatcheck-signed-session") == nil {
		return status.Error(codes.InvalidArgument, "no signed session")
	}
	return stream.SendMsg(&emptypb.Empty{})
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("listens on", listener.Addr())
	log.Fatal(grpc.NewServer(grpc.UnknownServiceHandler(respond)).Serve(listener))
}
