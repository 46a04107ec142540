// Package sessioncache validates Coatcheck tokens through a cache that never accepts a revoked
// session for longer than the authority's staleness bound.
package sessioncache

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "example.com/coatcheck/gen/coatcheck/v1"
)

// tokenFormat captures the session id. The authority verifies the checksum.
var tokenFormat = regexp.MustCompile(`^cc1_([0-9A-Za-z]{24})[0-9A-Za-z]{49}$`)

// entriesPerSession allows for the user's token and several delegation tokens of one session.
const entriesPerSession = 8

// RejectedError reports that a token is not valid, or that its session is anonymous.
type RejectedError struct {
	Outcome pb.ValidationOutcome
	// Anonymous is set for a live session without a subject, whose Outcome is VALID. Keep its cookie.
	Anonymous bool
}

// Code returns "ANONYMOUS" or the outcome's name.
func (e *RejectedError) Code() string {
	if e.Anonymous {
		return "ANONYMOUS"
	}
	return e.Outcome.String()
}

func (e *RejectedError) Error() string { return "token rejected: " + e.Code() }

// Cache is safe for concurrent use.
type Cache struct {
	authority        pb.SessionServiceClient
	acceptDelegation bool

	mu        sync.Mutex
	entries   *simplelru.LRU[string, []entry] // by session id, newest first
	evictions uint64                          // counts the calls of Evict and EvictAll
}

type entry struct {
	digest   [sha256.Size]byte // of the whole request, including its tenant and token
	session  *pb.Session
	sent     time.Time
	lifetime time.Duration
}

func (e entry) hasExpired() bool { return age(e.sent) >= e.lifetime }

// Option configures a Cache.
type Option func(*Cache)

// New returns a cache that holds at most size sessions.
func New(conn grpc.ClientConnInterface, size int, options ...Option) (*Cache, error) {
	entries, err := simplelru.NewLRU[string, []entry](size, nil)
	if err != nil {
		return nil, fmt.Errorf("cache size %d: %w", size, err)
	}
	cache := &Cache{authority: pb.NewSessionServiceClient(conn), entries: entries}
	for _, apply := range options {
		apply(cache)
	}
	return cache, nil
}

// Validate returns the session of the request's token, which the caller must not modify. If the
// token is not valid or no user is logged in, the error is a *RejectedError. Any other error means
// that the token's state is unknown: fail the request, but do not log the user out. Give ctx a
// deadline.
//
// Pass either kind of token as req.Token. A delegation token is MALFORMED without AcceptDelegation.
func (c *Cache) Validate(ctx context.Context, req *pb.ValidateSessionRequest) (*pb.Session, error) {
	session, err := c.ValidateAllowingAnonymous(ctx, req)
	if err == nil && session.GetSubject() == "" {
		return nil, &RejectedError{Outcome: pb.ValidationOutcome_VALIDATION_OUTCOME_VALID, Anonymous: true}
	}
	return session, err
}

// ValidateAllowingAnonymous is like Validate, but also accepts an anonymous session. All of those
// have the subject "", so key a guest's data by the session id.
func (c *Cache) ValidateAllowingAnonymous(ctx context.Context, req *pb.ValidateSessionRequest) (*pb.Session, error) {
	match := tokenFormat.FindStringSubmatch(req.GetToken())
	damaged := pb.ValidationOutcome_VALIDATION_OUTCOME_MALFORMED
	if c.acceptDelegation && IsDelegationToken(req.GetToken()) {
		damaged = pb.ValidationOutcome_VALIDATION_OUTCOME_NOT_FOUND
		match = delegationFormat.FindStringSubmatch(req.GetToken())
		req = asDelegation(req)
	}
	if match == nil {
		return nil, &RejectedError{Outcome: damaged}
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(req)
	if err != nil {
		return nil, fmt.Errorf("encoding the validation request: %w", err)
	}
	digest := sha256.Sum256(encoded)

	c.mu.Lock()
	cached, _ := c.entries.Get(match[1])
	evictions := c.evictions
	c.mu.Unlock()
	for _, e := range cached {
		if e.digest == digest && !e.hasExpired() {
			return e.session, nil
		}
	}

	// The session can be revoked while the response is in transit, so its lifetime starts now.
	sent := time.Now()
	res, err := c.authority.ValidateSession(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("validating a token: %w", err)
	}
	if err := check(req, res, age(sent)); err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	// A response that was in flight during an eviction may predate it.
	if res.GetCacheable() && c.evictions == evictions {
		lifetime := min(res.GetMaxStaleness().AsDuration(), validFor(req, res))
		c.add(entry{digest, res.GetSession(), sent, lifetime})
	}
	return res.GetSession(), nil
}

// add requires c.mu. It builds a new slice, because Validate reads the old one without the lock.
func (c *Cache) add(added entry) {
	sessionID := added.session.GetSessionId()
	older, _ := c.entries.Peek(sessionID)
	older = slices.DeleteFunc(slices.Clone(older), func(e entry) bool {
		return e.digest == added.digest || e.hasExpired()
	})
	c.entries.Add(sessionID, append([]entry{added}, older[:min(len(older), entriesPerSession-1)]...))
}

// Evict removes the entries of all of a session's tokens. Call it after you revoke, rotate or
// update the session.
func (c *Cache) Evict(sessionID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evictions++
	c.entries.Remove(sessionID)
}

// EvictAll empties the cache.
func (c *Cache) EvictAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evictions++
	c.entries.Purge()
}

// check returns nil if a response of the given age proves that the token is valid.
func check(req *pb.ValidateSessionRequest, res *pb.ValidateSessionResponse, elapsed time.Duration) error {
	outcome := res.GetOutcome()
	_, known := pb.ValidationOutcome_name[int32(outcome)]
	// The bound is 0 while incident mode has turned caching off.
	bound := cmp.Or(res.GetMaxStaleness().AsDuration(), 3*time.Second)
	switch {
	case !known || outcome == pb.ValidationOutcome_VALIDATION_OUTCOME_UNSPECIFIED:
		return fmt.Errorf("the authority returned the unknown outcome %d", outcome)
	case elapsed >= bound:
		return errors.New("the response arrived later than the staleness bound")
	case outcome == pb.ValidationOutcome_VALIDATION_OUTCOME_MALFORMED && req.GetDelegationToken() != "":
		return errors.New("the authority did not check the delegation token")
	case outcome != pb.ValidationOutcome_VALIDATION_OUTCOME_VALID:
		return &RejectedError{Outcome: outcome}
	case res.GetSession() == nil:
		return errors.New("the authority returned VALID without a session")
	case elapsed >= validFor(req, res):
		return errors.New("the session or its token may have expired before the response arrived")
	}
	return nil
}

// validFor returns the time until the request's token expires. A delegation token has an expiry of
// its own, which valid_for does not reflect.
func validFor(req *pb.ValidateSessionRequest, res *pb.ValidateSessionResponse) time.Duration {
	if req.GetDelegationToken() == "" {
		return res.GetValidFor().AsDuration()
	}
	return min(res.GetValidFor().AsDuration(), res.GetDelegationValidFor().AsDuration())
}

// age reads both clocks, because the wall clock can be set back and the monotonic clock can stop
// while the machine is suspended. Round(0) removes the monotonic reading.
func age(sent time.Time) time.Duration {
	return max(time.Since(sent), time.Since(sent.Round(0)))
}
