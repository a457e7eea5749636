package formats

import (
	"encoding/base64"
	"encoding/binary"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

// RestoreText undoes what editors, mail clients and git do to a text file (4): UTF-16, a byte order mark, other line endings, spaces
// at the end of a line, and missing or additional final newlines.
func RestoreText(file []byte) string {
	text := string(file)
	switch {
	case strings.HasPrefix(text, "\xff\xfe"):
		text = fromUTF16(file, binary.LittleEndian)
	case strings.HasPrefix(text, "\xfe\xff"):
		text = fromUTF16(file, binary.BigEndian)
	}
	const space = " \t\r\n\f"
	var restored strings.Builder
	for line := range strings.Lines(strings.TrimRight(strings.TrimPrefix(text, "\ufeff"), space)) {
		for part := range strings.SplitSeq(strings.TrimRight(line, space), "\r") {
			restored.WriteString(strings.TrimRight(part, space) + "\n")
		}
	}
	return restored.String()
}

func fromUTF16(file []byte, order binary.ByteOrder) string {
	units := make([]uint16, len(file)/2)
	for i := range units {
		units[i] = order.Uint16(file[2*i:])
	}
	return string(utf16.Decode(units))
}

// parseBase64 accepts only the canonical spelling. The standard decoder would skip line breaks.
func parseBase64(text string) ([]byte, bool) {
	b, err := base64.StdEncoding.Strict().DecodeString(text)
	return b, err == nil && !strings.ContainsAny(text, "\r\n")
}

func parseDecimal(text string) (uint64, bool) {
	n, err := strconv.ParseUint(text, 10, 64)
	return n, err == nil && (text == "0" || text[0] != '0')
}

// SystemLedger is the name of the ledger that holds the configuration of the cluster (1.6).
const SystemLedger = "_system"

var (
	ledgerPattern  = regexp.MustCompile(`^([a-z0-9][a-z0-9._-]{0,63}|_system|_audit)$`)
	clusterPattern = regexp.MustCompile(`^([a-z0-9][a-z0-9._-]*/)+[0-9a-f]{8}$`)
)

// IsLedgerName reports whether a ledger can have this name (1.5).
func IsLedgerName(name string) bool { return name != "node" && ledgerPattern.MatchString(name) }

// SplitOrigin returns the parts of an origin before and after its last slash.
func SplitOrigin(origin string) (cluster, ledger string) {
	slash := strings.LastIndexByte(origin, '/')
	return origin[:max(slash, 0)], origin[slash+1:]
}
