package textfile

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
)

// maxPEM fits a system's whole bundle of roots.
const maxPEM = 1 << 20

// ReadPEM is like [Read] for a file of certificates or keys, which may be a pipe.
func ReadPEM(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	file, err := io.ReadAll(io.LimitReader(f, maxPEM+1))
	if err != nil {
		return nil, err
	}
	if len(file) > maxPEM {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, maxPEM)
	}
	return Decode(file)
}

// ReadKeyPair is like [tls.LoadX509KeyPair], but reads the files with [ReadPEM].
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
