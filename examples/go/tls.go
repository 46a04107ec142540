package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"os"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

var (
	caFile   = flag.String("ca", "", "`file` with the CA of the authority's certificate; turns TLS on")
	certFile = flag.String("cert", "", "`file` with this service's client certificate")
	keyFile  = flag.String("key", "", "`file` with the private key for -cert")
)

// transportCredentials returns plaintext without -ca, which suits only a development authority.
func transportCredentials() (credentials.TransportCredentials, error) {
	hasCertificate := *certFile != "" || *keyFile != ""
	if *caFile == "" {
		if hasCertificate {
			return nil, errors.New("-cert and -key need -ca")
		}
		return insecure.NewCredentials(), nil
	}
	ca, err := os.ReadFile(*caFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read -ca: %w", err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("-ca %s has no PEM certificate", *caFile)
	}
	if hasCertificate {
		certificate, err := tls.LoadX509KeyPair(*certFile, *keyFile)
		if err != nil {
			return nil, fmt.Errorf("cannot load -cert and -key: %w", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return credentials.NewTLS(config), nil
}
