package sessioncache

import (
	"testing"

	"google.golang.org/protobuf/proto"

	pb "example.com/coatcheck/gen/coatcheck/v1"
)

func TestAsDelegationOmitsOnlyTheBinding(t *testing.T) {
	requirements := &pb.Requirements{MinAal: 2}
	req := &pb.ValidateSessionRequest{
		TenantId: "acme", Token: "ccd1_a", Binding: &pb.Binding{}, Requirements: requirements,
	}
	original := proto.CloneOf(req)

	got := asDelegation(req)

	want := &pb.ValidateSessionRequest{TenantId: "acme", DelegationToken: "ccd1_a", Requirements: requirements}
	if !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if !proto.Equal(req, original) {
		t.Errorf("the caller's request changed to %v", req)
	}
}
