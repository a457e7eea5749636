package quorate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/config"
	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/keyring"
	"github.com/quorate/quorate/client/go/internal/login"
	"github.com/quorate/quorate/client/go/internal/routing"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// newRenewer returns nil unless the API key comes from a file, which `quorate login` may have written.
func (c *Client) newRenewer(keys *keyring.Keyring) *login.Renewer {
	key := c.options.APIKey
	if key == nil || key.Locate == nil {
		return nil
	}
	present := func(ctx context.Context, token *login.Token, publicKey []byte) (time.Time, error) {
		// A new login may have replaced the key.
		keys.Reload()
		return c.logIn(ctx, token, publicKey)
	}
	return login.NewRenewer(login.Config{
		Cluster: c.cluster, ContextsFile: config.ContextsFile(), KeyFile: key.Locate, Present: present, Logger: c.options.Logger,
	})
}

// logIn sends a token to the cluster, but only once no node can use it for another key.
func (c *Client) logIn(ctx context.Context, token *login.Token, publicKey []byte) (time.Time, error) {
	if !token.IsForKey(publicKey) {
		if err := c.announce(ctx, token, publicKey); err != nil {
			return time.Time{}, err
		}
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	var response *pb.LoginResponse
	send := func(ctx context.Context, node pb.LedgerClient, opt grpc.CallOption) (err error) {
		response, err = node.Login(ctx, &pb.LoginRequest{Token: token.Text, PublicKey: publicKey}, opt)
		return err
	}
	if _, err := c.pool.Do(ctx, &routing.Call{Route: routing.Leader, Send: send}); err != nil {
		return time.Time{}, exported(err)
	}
	return fromMicros(response.ExpiresAt), nil
}

// announce ties a token to a key with a verified commit, or verifies that it is tied to that key already.
func (c *Client) announce(ctx context.Context, token *login.Token, publicKey []byte) error {
	system, key := c.Ledger(formats.SystemLedger), token.RecordKey()
	_, err := system.Put(ctx, key, formats.Announcement(publicKey), IfAbsent(key))
	if !errors.Is(err, ErrPreconditionFailed) {
		return err
	}
	if entry, err := system.Get(ctx, key); err == nil && bytes.Equal(formats.AnnouncedKey(entry.Value), publicKey) {
		return nil
	}
	return fmt.Errorf("the token is tied to another key: %w", err)
}
