package quorate

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/config"
	"github.com/quorate/quorate/client/go/internal/keyring"
)

// Option configures a [Client]. Options take precedence over the environment, whatever their order.
type Option func(*options)

type options struct {
	config.Settings
	readsEnvironment      bool
	freshness, crossCheck time.Duration
	dialOptions           []grpc.DialOption
	err                   error
}

// require rejects an empty argument, which would otherwise select another cluster, identity or trust store without a word.
func (o *options) require(option string, isValid bool) {
	if !isValid {
		o.err = errors.Join(o.err, fmt.Errorf("%w: the argument of %s is empty, zero or negative", ErrInvalidArgument, option))
	}
}

// FromEnvironment reads the QUORATE_* environment variables and the saved contexts, as the command line does, and shares its trust
// store. Without this option, the client reads no variables and no configuration.
//
// The client reloads the CA certificate, client certificate and API key when their files change, and renews a login that
// `quorate login` has saved.
func FromEnvironment() Option { return func(o *options) { o.readsEnvironment = true } }

// WithSavedContext is like [FromEnvironment], but selects one of the contexts that `quorate context list` shows.
func WithSavedContext(name string) Option {
	return func(o *options) {
		o.require("WithSavedContext", name != "")
		o.readsEnvironment, o.Context = true, name
	}
}

// WithEndpoints sets the addresses of the nodes, as HOST:PORT or https://HOST:PORT. Reads go to the first one that works. The client
// finds the other members itself.
func WithEndpoints(endpoints ...string) Option {
	return func(o *options) {
		o.Endpoints = config.SplitEndpoints(strings.Join(endpoints, ","))
		o.require("WithEndpoints", len(o.Endpoints) > 0)
	}
}

// WithPolicy sets the contents of the trust policy files. All verification depends on obtaining them from a source that you trust.
// The policy of the ledger _system covers every ledger, and lets the client follow changes of the members.
func WithPolicy(files ...[]byte) Option {
	return func(o *options) {
		o.require("WithPolicy", len(files) > 0)
		o.Policies = files
	}
}

// WithCA sets the PEM certificates of the authority that issued the nodes' certificates. They are fixed for the life of the client.
func WithCA(pem []byte) Option {
	return func(o *options) {
		o.require("WithCA", len(pem) > 0)
		o.CA = keyring.Fixed(pem)
	}
}

// WithAPIKey authenticates with the text of an API key. The key also signs each transaction.
func WithAPIKey(key string) Option {
	return func(o *options) { o.APIKey, o.Certificate = keyring.Fixed([]byte(key)), nil }
}

// WithCertificate authenticates with a TLS client certificate.
func WithCertificate(certificate tls.Certificate) Option {
	return func(o *options) { o.APIKey, o.Certificate = nil, &certificate }
}

// WithPrincipal chooses the author of the client's transactions, for a person whose login has several principals. The default is
// QUORATE_AS with [FromEnvironment], or else the first principal that may make the write.
func WithPrincipal(name string) Option {
	return func(o *options) {
		o.require("WithPrincipal", name != "")
		o.Principal = name
	}
}

// WithTrustDir keeps the accepted checkpoints in a directory, so that the next process detects a rewritten history. Any number of
// processes can share it, including the command line. Without it or [FromEnvironment], checkpoints are kept only in memory.
func WithTrustDir(dir string) Option {
	return func(o *options) {
		o.require("WithTrustDir", dir != "")
		o.TrustDir = dir
	}
}

// WithEvidenceDir sets where evidence of contradictory signatures is saved. The default is "evidence" beside the trust store.
func WithEvidenceDir(dir string) Option { return func(o *options) { o.EvidenceDir = dir } }

// WithKnownOnly refuses ledgers of which the trust store has no checkpoint. By default, the first one is accepted on the policy alone.
func WithKnownOnly() Option { return func(o *options) { o.KnownOnly = true } }

// WithTimeout limits a call whose context has no deadline, including its retries. If a call needs several requests, such as the
// pages of a scan, each has this limit. The default is 10 seconds.
func WithTimeout(timeout time.Duration) Option {
	return func(o *options) {
		o.require("WithTimeout", timeout > 0)
		o.Timeout = timeout
	}
}

// WithFreshness rejects a read of the current state if its cosignatures are older than this, by the local clock. Nodes renew the
// cosignatures of an idle ledger after 10 seconds, so allow more than that.
func WithFreshness(maxAge time.Duration) Option {
	return func(o *options) {
		o.require("WithFreshness", maxAge > 0)
		o.freshness = maxAge
	}
}

// WithMaxAge sets how old the cosignatures behind a verdict may be, by the local clock. It applies to notary.Authenticate and to
// reads with [ForVerdict]. The default is the limit of [WithFreshness], or five minutes.
func WithMaxAge(maxAge time.Duration) Option {
	return func(o *options) {
		o.require("WithMaxAge", maxAge > 0)
		o.MaxAge = maxAge
	}
}

// WithCrossCheck runs [Ledger.CompareReplicas] at this interval for every ledger that has been used, and logs what fails.
func WithCrossCheck(interval time.Duration) Option {
	return func(o *options) {
		o.require("WithCrossCheck", interval > 0)
		o.crossCheck = interval
	}
}

// WithPlaintext connects without TLS, except to endpoints that begin with https://. Responses are still verified.
func WithPlaintext() Option { return func(o *options) { o.Plaintext = true } }

// WithDialOptions adds gRPC options to every connection, such as a dialer or interceptors.
func WithDialOptions(opts ...grpc.DialOption) Option {
	return func(o *options) { o.dialOptions = append(o.dialOptions, opts...) }
}

// WithLogger sets where the client reports problems that no call returns. The default is [slog.Default].
func WithLogger(logger *slog.Logger) Option {
	return func(o *options) {
		o.require("WithLogger", logger != nil)
		o.Logger = logger
	}
}
