package sessioncache

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	pb "example.com/coatcheck/gen/coatcheck/v1"
)

// Watch evicts sessions as they are revoked or changed, until ctx ends or the stream fails. It
// always returns an error; call it again after a pause. Watching is optional, and a missed event is
// safe, because every entry expires within the staleness bound anyway.
func (c *Cache) Watch(ctx context.Context, conn grpc.ClientConnInterface) error {
	stream, err := pb.NewRevocationServiceClient(conn).WatchRevocations(ctx, &pb.WatchRevocationsRequest{})
	if err != nil {
		return fmt.Errorf("opening the revocation stream: %w", err)
	}
	for {
		message, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("reading the revocation stream: %w", err)
		}
		for _, event := range message.GetBatch().GetEvents() {
			if target := event.GetSession(); target != nil {
				c.Evict(target.GetSessionId())
			} else {
				c.EvictAll()
			}
		}
	}
}
