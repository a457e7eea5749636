package quorate

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/keyring"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const reasonSignatureRequired = "admin_signature_required"

// signedRequest holds the signature of a request across its attempts. At most one of the two forms is set.
type signedRequest struct {
	*formats.Request
	// bySigningKey names the author, whereas byOtherKey leaves that to the replicas (docs/reference/formats.md, sections 1.8 and 1.12).
	bySigningKey []byte
	byOtherKey   *pb.AuthorSignature

	signer *keyring.Signer
}

// sign signs the request unless these credentials have done so, or cannot. A cluster ignores a signature that it does not need.
func (r *signedRequest) sign(credentials *keyring.Credentials) error {
	if credentials.Signer == r.signer {
		return nil
	}
	r.signer, r.Author, r.bySigningKey, r.byOtherKey = nil, "", nil, nil
	if key := credentials.Key; key != nil && key.SignsAs != "" {
		r.Author = key.SignsAs
		r.bySigningKey = key.Sign(r.Message())
	} else if signer := credentials.Signer; signer != nil {
		nonce := randomBytes(formats.NonceLen)
		signature, path, err := signer.Sign(r.BatchLeaf(nonce))
		if err != nil {
			return fmt.Errorf("signing the transaction: %w", err)
		}
		r.byOtherKey = &pb.AuthorSignature{PublicKey: signer.PublicKey, Signature: signature, Nonce: nonce, Path: path}
	}
	r.signer = credentials.Signer
	return nil
}

// mayHaveRacedUpgrade reports whether the request was refused as unsigned although it is signed. That happens if the leader dropped
// the signature just before the cluster began to require signed writes.
func (r *signedRequest) mayHaveRacedUpgrade(err error) bool {
	rejected, ok := errors.AsType[*RejectedError](err)
	return ok && rejected.Reason == reasonSignatureRequired && r.byOtherKey != nil
}
