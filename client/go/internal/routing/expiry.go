package routing

import (
	"log/slog"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"
)

// expiryWarnings has the warning for each response header that a node sets while a credential is due for replacement.
var expiryWarnings = map[string]string{
	"quorate-key-expires-at":         "quorate: the client's key expires soon; ask an administrator for a new one",
	"quorate-certificate-expires-at": "quorate: the client's certificate chain expires soon; get a new one from its CA",
	"quorate-authority-expires-at":   "quorate: a CA certificate of the cluster expires soon; an administrator must change the CA",
}

// reminders limits each warning to one a day.
type reminders struct {
	mu   sync.Mutex
	sent map[string]time.Time
}

// warn logs what the headers of a response report. They are not proven, so only a time is taken from them.
func (r *reminders) warn(logger *slog.Logger, headers metadata.MD) {
	for header, warning := range expiryWarnings {
		for _, value := range headers[header] {
			micros, err := strconv.ParseInt(value, 10, 64)
			if err == nil && r.take(header) {
				logger.Warn(warning, "expires_at", time.UnixMicro(micros).UTC())
			}
		}
	}
}

// take reports whether to warn now, and if so, records that as done.
func (r *reminders) take(header string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.sent[header]) < 24*time.Hour {
		return false
	}
	if r.sent == nil {
		r.sent = map[string]time.Time{}
	}
	r.sent[header] = time.Now()
	return true
}
