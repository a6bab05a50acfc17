package api

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"time"

	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"
)

const certTime = 10 * 365 * 24 * time.Hour

// ErrCertificate means that the certificate does not fit a name under which callers come.
var ErrCertificate = errors.New("the TLS certificate is for other names")

// LoadTLS returns the configuration of a TLS listener from files in PEM, after it has checked
// that the certificate is good for these names.
func LoadTLS(certFile, keyFile string, hosts []string) (*tls.Config, error) {
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("load the TLS certificate: %w", err), "check cert_file and key_file under [api] in config.toml")
	}
	for _, host := range hosts {
		if err := cert.Leaf.VerifyHostname(host); err != nil {
			return nil, hint.Add(fmt.Errorf("%w: %s: %w", ErrCertificate, certFile, err),
				"get a certificate for all hosts under [api] in config.toml. "+
					"If the member made this one, delete it: the member then makes a new one")
		}
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}}, nil
}

// SelfSigned makes a certificate and its key, unless certFile exists. Clients trust this very
// certificate. It is good for localhost, these names and these addresses, for ten years.
func SelfSigned(certFile, keyFile string, hosts []string, ips []net.IP) error {
	if _, err := os.Stat(certFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return selfSign(certFile, keyFile, hosts, ips)
}

// selfSign writes a new certificate and its key.
func selfSign(certFile, keyFile string, hosts []string, ips []net.IP) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("make a TLS key: %w", err)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return fmt.Errorf("make a TLS certificate: %w", err)
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "frostfed"}, DNSNames: append([]string{"localhost"}, hosts...), IPAddresses: ips,
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(certTime), // clocks differ
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return fmt.Errorf("make a TLS certificate: %w", err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("make a TLS key: %w", err)
	}
	// The certificate last: where it is, its key is too.
	err = durable.Replace(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600)
	if err == nil {
		err = durable.Replace(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the TLS certificate: %w", err)
	}
	return nil
}
