// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// A Config has the settings of a client. Where a member is empty, the variable in parentheses
// provides it. The client reads the files again for each connection.
type Config struct {
	Endpoints      string // "HOST:PORT,..." (LOCKD_ENDPOINTS); by default 127.0.0.1:7400.
	OnlyGiven      bool   // Never connect to other addresses (LOCKD_ONLY_GIVEN).
	CA             string // A PEM file with CA certificates, which turns on TLS (LOCKD_CA).
	Cert, Key      string // The client's certificate and its key (LOCKD_CERT, LOCKD_KEY).
	TLSName        string // The name in the replicas' certificates (LOCKD_TLS_NAME).
	CredentialFile string // A file with a credential (LOCKD_CREDENTIAL_FILE).
	NoEnvironment  bool   // Read no variables.

	// Lease is how long the cell waits for a silent client before it frees the client's locks:
	// 1 to 60 s, by default 12 s.
	Lease time.Duration
	// Timeout limits a call whose context has no deadline, by default to 10 s. It doesn't limit
	// a wait for a lock or an event.
	Timeout time.Duration
	// Label is shown beside the client's locks, by default PROGRAM@HOST:PID.
	Label string
	// Logf, such as log.Printf, receives messages about failed connections and lost locks. Each
	// call has its own goroutine, and may use the client.
	Logf func(format string, arguments ...any)
}

var (
	addressPattern    = regexp.MustCompile(`^(?:\[([\w:.%]+)\]|([\w.-]+))(?::(\d{1,5}))?$`)
	credentialPattern = regexp.MustCompile(`^(?i)lockd_\w{81}$`)
)

func (c *Config) complete() error {
	if !c.NoEnvironment {
		for variable, member := range map[string]*string{
			"LOCKD_ENDPOINTS": &c.Endpoints, "LOCKD_CA": &c.CA, "LOCKD_CERT": &c.Cert,
			"LOCKD_KEY": &c.Key, "LOCKD_TLS_NAME": &c.TLSName,
			"LOCKD_CREDENTIAL_FILE": &c.CredentialFile,
		} {
			setDefault(member, os.Getenv(variable))
		}
		word := strings.ToLower(strings.TrimSpace(os.Getenv("LOCKD_ONLY_GIVEN")))
		setDefault(&c.OnlyGiven, !contains([]string{"", "0", "false", "no", "off"}, word))
	}
	if len(splitList(c.Endpoints)) == 0 {
		c.Endpoints = "127.0.0.1:7400"
	}
	host, _ := os.Hostname()
	setDefault(&c.Lease, 12*time.Second)
	setDefault(&c.Timeout, 10*time.Second)
	setDefault(&c.Label, fmt.Sprintf("%s@%s:%d", filepath.Base(os.Args[0]), host, os.Getpid()))
	c.Label = strings.Join(strings.FieldsFunc(c.Label, unicode.IsControl), " ")
	if len(c.Label) > 128 {
		c.Label = c.Label[:128]
	}
	c.Label = strings.ToValidUTF8(c.Label, "")
	if c.Logf == nil {
		c.Logf = func(string, ...any) {}
	}
	return c.check()
}

func (c *Config) check() error {
	for _, address := range splitList(c.Endpoints) {
		if _, _, err := splitAddress(address); err != nil {
			return err
		}
	}
	switch {
	case c.Lease < time.Second || c.Lease > time.Minute || c.Timeout < 0:
		return newError(ErrInvalid, "Lease must be from 1 s to 60 s, and Timeout positive")
	case (c.Cert == "") != (c.Key == ""):
		return newError(ErrInvalid, "set both LOCKD_CERT and LOCKD_KEY, or neither")
	case c.CA == "" && c.Cert+c.CredentialFile+c.TLSName != "":
		return newError(ErrInvalid,
			"a certificate, credential or TLS name needs TLS; also set LOCKD_CA")
	}
	if _, err := c.tls(""); err != nil {
		return err
	}
	_, err := c.credential()
	return err
}

func setDefault[T comparable](member *T, value T) {
	if *member == *new(T) {
		*member = value
	}
}

func splitList(endpoints string) []string {
	return strings.Fields(strings.ReplaceAll(endpoints, ",", " "))
}

// splitAddress returns the host of HOST, HOST:PORT or [IPV6]:PORT, and the address to dial.
func splitAddress(address string) (host, withPort string, err error) {
	if found := addressPattern.FindStringSubmatch(address); found != nil {
		setDefault(&found[3], "7400")
		if port, _ := strconv.Atoi(found[3]); port >= 1 && port <= 65535 {
			return found[1] + found[2], net.JoinHostPort(found[1]+found[2], found[3]), nil
		}
	}
	return "", "", newError(ErrInvalid, "the endpoint %q isn't HOST or HOST:PORT", address)
}

// readASCII reads a file that may have been saved with a byte order mark, or as UTF-16.
func readASCII(variable, path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		// The path is omitted, because by mistake it may be the secret itself.
		return nil, newError(ErrInvalid, "can't read the file that %s or its option names: %v",
			variable, errors.Unwrap(err))
	}
	var kept []byte
	for _, b := range content {
		if b != 0 && b < 0x80 {
			kept = append(kept, b)
		}
	}
	kept = bytes.ReplaceAll(kept, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(kept, []byte("\r"), []byte("\n")), nil
}

// tls returns nil if connections are plain.
func (c *Config) tls(host string) (*tls.Config, error) {
	if c.CA == "" {
		return nil, nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: c.TLSName}
	setDefault(&config.ServerName, host)
	trusted, err := readASCII("LOCKD_CA", c.CA)
	if err == nil && !config.RootCAs.AppendCertsFromPEM(trusted) {
		err = newError(ErrInvalid, "the file of LOCKD_CA has no certificate in PEM format")
	}
	if err != nil || c.Cert == "" {
		return config, err
	}
	certificate, err := readASCII("LOCKD_CERT", c.Cert)
	if err != nil {
		return nil, err
	}
	key, err := readASCII("LOCKD_KEY", c.Key)
	if err != nil {
		return nil, err
	}
	own, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, newError(ErrInvalid, "LOCKD_CERT and LOCKD_KEY must be a certificate and its "+
			"unencrypted key, in PEM format: %v", err)
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &own, nil
	}
	return config, nil
}

// credential returns "" if there is none.
func (c *Config) credential() (string, error) {
	if c.CredentialFile == "" {
		return "", nil
	}
	content, err := readASCII("LOCKD_CREDENTIAL_FILE", c.CredentialFile)
	if err != nil {
		return "", err
	}
	var found []string
	for _, line := range strings.Split(string(content), "\n") {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			found = append(found, line)
		}
	}
	if len(found) != 1 || !credentialPattern.MatchString(found[0]) {
		return "", newError(ErrInvalid, "the file of LOCKD_CREDENTIAL_FILE must have exactly one "+
			"credential, as `lockctl credential create` prints it")
	}
	return found[0], nil
}
