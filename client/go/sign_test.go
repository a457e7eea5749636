package quorate_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	quorate "github.com/quorate/quorate/client/go"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func newEd25519() crypto.Signer {
	_, key, _ := ed25519.GenerateKey(nil)
	return key
}

func newECDSA(t *testing.T, curve elliptic.Curve) crypto.Signer {
	return must(ecdsa.GenerateKey(curve, rand.Reader)).or(t)
}

// certify returns a client certificate. Without an issuer, it is self-signed.
func certify(t *testing.T, key crypto.Signer, template x509.Certificate, issuer *tls.Certificate) tls.Certificate {
	template.SerialNumber, template.NotBefore, template.NotAfter = big.NewInt(1), time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	template.Subject.CommonName, template.ExtKeyUsage = rand.Text(), []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: &template, PrivateKey: key}
	}
	der := must(x509.CreateCertificate(rand.Reader, &template, issuer.Leaf, key.Public(), issuer.PrivateKey)).or(t)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: must(x509.ParseCertificate(der)).or(t)}
}

func certificateFile(t *testing.T, certificate tls.Certificate) string {
	return writeFile(t, "certificate", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Leaf.Raw}))
}

func keyID(certificate tls.Certificate) string {
	return fmt.Sprintf("%x", sha256.Sum256(certificate.Leaf.RawSubjectPublicKeyInfo))
}

func TestEveryKeySignsAndBothClientsVerifyEachOthersReceipts(t *testing.T) {
	c, direct := newLedger(t)
	name := direct.Name()
	policy := []byte(c.Run("policy", "export", "--ledger", name))
	wantSigned := func(ledger *quorate.Ledger, author string) (id string) {
		t.Helper()
		committed := put(t, ledger, author, "v", quorate.IfAbsent(author))
		equal(t, []any{committed.Author, committed.DeclaredUnsigned}, []any{author, false})
		receipt := writeFile(t, "receipt", must(committed.Receipt()).or(t))
		c.Run("verify", "--receipt", receipt, "--policy", writeFile(t, "policy", policy), "--signed-by", committed.SignedBy)
		return committed.SignedBy
	}
	equal(t, wantSigned(direct, "operator"), keyID(operator(t, c)))
	apiKey := issueKey(t, c, "add", "key-"+name, "--role", "writer", "--ledger", name)
	apiKeyID := wantSigned(connect(t, c, quorate.WithAPIKey(string(apiKey))).Ledger(name), "key-"+name)

	ca := certify(t, newECDSA(t, elliptic.P256()), x509.Certificate{IsCA: true, BasicConstraintsValid: true}, nil)
	uri := &url.URL{Scheme: "spiffe", Host: name}
	c.Run("access", "issuer", "add", name, "--ca-file", certificateFile(t, ca), "--name", "app-"+name, "--claim", "uri="+uri.String())
	defer c.Run("access", "issuer", "remove", name)
	c.Run("access", "grant", "app-"+name, "--role", "writer", "--ledger", name)
	issued := certify(t, newEd25519(), x509.Certificate{URIs: []*url.URL{uri}}, &ca)
	equal(t, wantSigned(connect(t, c, quorate.WithCertificate(issued)).Ledger(name), "app-"+name), keyID(issued))

	for id, flags := range map[string][]string{
		keyID(operator(t, c)): nil,
		apiKeyID:              {"--api-key-file", writeFile(t, "key", apiKey)},
	} {
		receipt := filepath.Join(t.TempDir(), "receipt")
		c.Run(append([]string{"put", "k", "v", "--ledger", name, "--receipt", receipt}, flags...)...)
		equal(t, must(quorate.VerifyReceipt(must(os.ReadFile(receipt)).or(t), policy)).or(t).SignedBy, id)
	}
}

func TestAKeyThatCannotSignWritesOnlyIfItIsDeclaredUnsigned(t *testing.T) {
	c, direct := newLedger(t)
	name, certificate := direct.Name(), certify(t, newECDSA(t, elliptic.P384()), x509.Certificate{}, nil)
	c.Run("access", "add", "p384-"+name, "--role", "writer", "--ledger", name, "--certificate", certificateFile(t, certificate))
	ledger := connect(t, c, quorate.WithCertificate(certificate)).Ledger(name)
	rejected, _ := errors.AsType[*quorate.RejectedError](errorOf(ledger.Put(t.Context(), "k", nil)))
	if rejected == nil || rejected.Reason != "admin_signature_required" {
		t.Fatalf("got the rejection %v", rejected)
	}
	c.Run("hardening", "allow-unsigned", keyID(certificate))
	committed := put(t, ledger, "k", "v")
	equal(t, []any{committed.Author, committed.SignedBy, committed.DeclaredUnsigned}, []any{"p384-" + name, "", true})
}

func TestConcurrentWritesShareASignature(t *testing.T) {
	c, direct := newLedger(t)
	var isShared atomic.Bool
	ledger := connect(t, c, intercept(func(request, _ any, invoke func() error) error {
		if commit, ok := request.(*pb.CommitRequest); ok && len(commit.AuthorSignature.Path) > 0 {
			isShared.Store(true)
		}
		return invoke()
	})).Ledger(direct.Name())
	want := keyID(operator(t, c))
	eventually(t, "a request has a path", func() bool {
		var writers sync.WaitGroup
		for i := range 32 {
			writers.Go(func() {
				if committed, err := ledger.Put(t.Context(), fmt.Sprint(i), nil); err != nil || committed.SignedBy != want {
					t.Errorf("got %+v and the error %v", committed, err)
				}
			})
		}
		writers.Wait()
		return isShared.Load() || t.Failed()
	})
}

func TestAWriteIsRepeatedOnceIfItsSignatureWasDropped(t *testing.T) {
	c, direct := newLedger(t)
	var drops atomic.Int32
	ledger := connect(t, c, intercept(func(request, _ any, invoke func() error) error {
		commit, isCommit := request.(*pb.CommitRequest)
		if !isCommit || drops.Load() == 0 {
			return invoke()
		}
		commit.AuthorSignature = nil
		err := invoke()
		// A follower's redirection does not count.
		if err != nil && strings.Contains(err.Error(), "signed") {
			drops.Add(-1)
		}
		return err
	})).Ledger(direct.Name())
	drops.Store(1)
	equal(t, put(t, ledger, "k", "v").SignedBy, keyID(operator(t, c)))
	drops.Store(2)
	if err := errorOf(ledger.Put(t.Context(), "k", nil)); err == nil || errors.Is(err, quorate.ErrOutcomeUnknown) {
		t.Fatalf("got the error %v, want a rejection", err)
	}
}
