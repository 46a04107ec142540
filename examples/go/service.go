package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"time"

	pb "example.com/coatcheck/gen/coatcheck/v1"
	"example.com/coatcheck/sessioncache"
)

var (
	listen = flag.String("listen", "", "`address` on which to serve HTTP instead of reading standard input")
	tenant = flag.String("tenant", "acme", "`tenant` of the HTTP service")
	next   = flag.String("next", "", "`URL` of a further service that the HTTP service calls (optional)")
)

// delegationHeaders are the headers that each service of a chain passes on unchanged.
var delegationHeaders = []string{"Authorization", "Coatcheck-Signed-Session", "Coatcheck-Forwarded"}

// nextClient follows no redirect, which could take the headers to another host.
var nextClient = &http.Client{
	Timeout:       10 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// serve runs an internal service that responds with the user of the request's bearer token.
func serve(cache *sessioncache.Cache) error {
	listener, err := net.Listen("tcp", *listen)
	if err != nil {
		return err
	}
	fmt.Println("listens on", listener.Addr())
	server := &http.Server{
		ReadHeaderTimeout: 10 * time.Second,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			status, body := handle(cache, r)
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Cache-Control", "no-store")
			if status == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", "Bearer")
			}
			w.WriteHeader(status)
			json.NewEncoder(w).Encode(body)
		}),
	}
	return server.Serve(listener)
}

func handle(cache *sessioncache.Cache, r *http.Request) (int, map[string]any) {
	token := bearerToken(r)
	ctx, cancel := context.WithTimeout(r.Context(), *timeout)
	defer cancel()
	session, err := cache.Validate(ctx, &pb.ValidateSessionRequest{TenantId: *tenant, Token: token})

	var rejected *sessioncache.RejectedError
	if errors.As(err, &rejected) {
		return http.StatusUnauthorized, map[string]any{"code": rejected.Code()}
	}
	if err != nil {
		log.Print(err)
		return http.StatusServiceUnavailable, map[string]any{"code": "unavailable"}
	}

	body := map[string]any{"user": session.GetSubject()}
	// Never pass on the user's own token, with which the next service could act everywhere.
	if *next != "" && sessioncache.IsDelegationToken(token) {
		if body["next"], err = callNext(r); err != nil {
			log.Print(err)
			return http.StatusBadGateway, map[string]any{"code": "next-service-failed"}
		}
	}
	return http.StatusOK, body
}

// bearerToken ignores cookies and the URL, which must never supply a delegation token.
func bearerToken(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}

// callNext calls the next service for the same user, and returns its JSON response.
func callNext(r *http.Request) (any, error) {
	req, err := http.NewRequestWithContext(r.Context(), http.MethodGet, *next, nil)
	if err != nil {
		return nil, err
	}
	for _, name := range delegationHeaders {
		if value := r.Header.Get(name); value != "" {
			req.Header.Set(name, value)
		}
	}
	res, err := nextClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the next service responded with %s", res.Status)
	}
	var body any
	if err := json.NewDecoder(io.LimitReader(res.Body, 1<<20)).Decode(&body); err != nil {
		return nil, fmt.Errorf("decoding the next service's response: %w", err)
	}
	return body, nil
}
