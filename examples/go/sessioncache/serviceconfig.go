package sessioncache

import _ "embed"

// ServiceConfig spreads calls over the authority's instances, and retries a validation that fails
// with UNAVAILABLE (P-86). Pass it to grpc.WithDefaultServiceConfig.
//
//go:embed service-config.json
var ServiceConfig string
