package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// serviceKey identifies this service to the authority in every call. An empty key is not sent.
type serviceKey string

// readServiceKey reads the file in COATCHECK_SERVICE_KEY_FILE, or else COATCHECK_SERVICE_KEY.
func readServiceKey() (serviceKey, error) {
	key := os.Getenv("COATCHECK_SERVICE_KEY")
	if path := os.Getenv("COATCHECK_SERVICE_KEY_FILE"); path != "" {
		content, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("cannot read COATCHECK_SERVICE_KEY_FILE: %w", err)
		}
		key = string(content)
	}
	key = strings.TrimSpace(key)
	if strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", errors.New("the service key must be one line of printable ASCII")
	}
	return serviceKey(key), nil
}

func (key serviceKey) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if key == "" {
		return nil, nil
	}
	return map[string]string{"authorization": "Bearer " + string(key)}, nil
}

// RequireTransportSecurity allows a development authority without TLS. Return true in production.
func (serviceKey) RequireTransportSecurity() bool { return false }
