package login

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// latestExpiry is the latest time that fits in the key of a login's record, in seconds.
const latestExpiry = 9_999_999_999

// Token is a JSON Web Token whose signature has not been verified.
type Token struct {
	Text string

	hash      string
	expiry    int64
	audiences []string
}

func parseToken(text string) (*Token, error) {
	malformed := errors.New("the new token is not a JSON Web Token with an expiry time")
	text = strings.TrimSpace(text)
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return nil, malformed
	}
	var claims struct {
		Expiry   json.Number `json:"exp"`
		Audience any         `json:"aud"`
	}
	decoded, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(decoded, &claims) != nil {
		return nil, malformed
	}
	seconds, _, _ := strings.Cut(claims.Expiry.String(), ".")
	expiry, err := strconv.ParseUint(seconds, 10, 64)
	if err != nil {
		return nil, malformed
	}
	hash := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
	token := &Token{Text: text, hash: hex.EncodeToString(hash[:]), expiry: int64(min(expiry, latestExpiry))}
	audiences, isList := claims.Audience.([]any)
	if !isList {
		audiences = []any{claims.Audience}
	}
	for _, audience := range audiences {
		name, _ := audience.(string)
		token.audiences = append(token.audiences, name)
	}
	return token, nil
}

// RecordKey returns the key of the token's record in _system.
func (t *Token) RecordKey() string { return fmt.Sprintf("logins/%010d/%s", t.expiry, t.hash) }

// IsForKey reports whether every audience names this public key. Only then may a node see the token before the key is announced.
func (t *Token) IsForKey(publicKey []byte) bool {
	for _, audience := range t.audiences {
		if !strings.HasSuffix(audience, keySuffix(publicKey)) {
			return false
		}
	}
	return len(t.audiences) > 0
}

func keySuffix(publicKey []byte) string { return fmt.Sprintf("#%x", sha256.Sum256(publicKey)) }
