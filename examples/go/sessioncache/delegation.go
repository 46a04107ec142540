package sessioncache

import (
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "example.com/coatcheck/gen/coatcheck/v1"
)

// delegationFormat captures the session id. The authority verifies the rest.
var delegationFormat = regexp.MustCompile(`^ccd1_([0-9A-Za-z]{24})[\w-]+$`)

// AcceptDelegation makes a cache accept delegation tokens too (P-149). They skip the device
// binding, so use it only in a service that users cannot reach, and never pass this cache a token
// from a cookie.
func AcceptDelegation() Option {
	return func(c *Cache) { c.acceptDelegation = true }
}

// IsDelegationToken reports whether a token has the prefix of a delegation token.
func IsDelegationToken(token string) bool { return strings.HasPrefix(token, "ccd1_") }

// asDelegation returns a copy of the request with its token in delegation_token. It omits the
// binding, which the authority ignores for such a token, but which would prevent caching.
func asDelegation(req *pb.ValidateSessionRequest) *pb.ValidateSessionRequest {
	req = proto.CloneOf(req)
	req.Token, req.DelegationToken, req.Binding = "", req.GetToken(), nil
	return req
}
