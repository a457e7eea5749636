package formats

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ParsePolicy combines policy files (3.3) that name logs of one cluster, and have the same cosigners and quorum.
func ParsePolicy(files ...[]byte) (*Policy, error) {
	var first *policyParser
	for _, file := range files {
		parser, err := parsePolicyFile(file)
		if err != nil {
			return nil, err
		}
		if first == nil {
			first = parser
			continue
		}
		if !slices.Equal(parser.witnesses, first.witnesses) || !parser.quorum.equal(first.quorum) {
			return nil, errors.New("the files do not have the same cosigners and quorum; export them again from one cluster")
		}
		first.logs = append(first.logs, parser.logs...)
		first.administrators = append(first.administrators, parser.administrators...)
	}
	if first == nil || len(first.logs) == 0 {
		return nil, errors.New("it names no log")
	}
	first.Cluster, _ = SplitOrigin(first.logs[0].name)
	for _, log := range first.logs {
		cluster, ledger := SplitOrigin(log.name)
		if !clusterPattern.MatchString(cluster) || !IsLedgerName(ledger) {
			return nil, fmt.Errorf("the log %q is not a Quorate ledger", log.name)
		}
		if cluster != first.Cluster {
			return nil, fmt.Errorf("it names logs of two clusters, %s and %s", first.Cluster, cluster)
		}
	}
	return &first.Policy, nil
}

type policyParser struct {
	Policy
	// A name maps to nil once it is a member of a group, because it may be used only once.
	names     map[string]*rule
	hasQuorum bool
}

func parsePolicyFile(file []byte) (*policyParser, error) {
	if len(file) > 1<<20 {
		return nil, errors.New("it is larger than 1 MiB")
	}
	p := &policyParser{names: map[string]*rule{"none": nil}}
	for i, line := range strings.Split(RestoreText(file), "\n") {
		items := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' })
		if len(items) == 3 && items[0] == "#" && items[1] == "quorate-administrator" {
			if id, err := hex.DecodeString(items[2]); err == nil && len(id) == len(Hash{}) {
				p.administrators = append(p.administrators, Hash(id))
			}
		}
		if len(items) == 0 || strings.HasPrefix(items[0], "#") {
			continue
		}
		if err := p.parseLine(items[0], items[1:]); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if !p.hasQuorum {
		return nil, errors.New("it has no quorum line")
	}
	if _, ok := p.quorum.metSince(func(key Key) (uint64, bool) { return 0, key.kind == cosignerKey }); !ok {
		return nil, errors.New("its quorum needs a witness whose key is not Ed25519, which this client cannot verify")
	}
	return p, nil
}

func (p *policyParser) parseLine(keyword string, items []string) error {
	switch n := len(items); {
	case keyword == "log" && (n == 1 || n == 2):
		key, err := p.newKey(items[0], cosignerKey)
		p.logs = append(p.logs, key)
		return err
	case keyword == "witness" && (n == 2 || n == 3):
		key, err := p.newKey(items[1], logKey)
		if err != nil {
			return err
		}
		p.witnesses = append(p.witnesses, key)
		return p.define(items[0], &rule{key: key})
	case keyword == "group" && n >= 3:
		return p.parseGroup(items[0], items[1], items[2:])
	case keyword == "quorum" && n == 1 && !p.hasQuorum:
		var err error
		if p.hasQuorum, p.quorum = true, new(rule); items[0] != "none" {
			p.quorum, err = p.use(items[0])
		}
		return err
	}
	return errors.New("expected a log, a witness, a group, or a single quorum line")
}

func (p *policyParser) newKey(vkey string, wrongKind byte) (Key, error) {
	key, err := ParseKey(vkey)
	if err != nil {
		return Key{}, err
	}
	if key.kind == wrongKind {
		return Key{}, fmt.Errorf("the key of %q has the wrong signature type", key.name)
	}
	if slices.ContainsFunc(p.Keys(), key.collides) {
		return Key{}, fmt.Errorf("the key of %q occurs twice", key.name)
	}
	return key, nil
}

func (k Key) collides(other Key) bool {
	return k.public == other.public || (k.name == other.name && k.id == other.id)
}

func (p *policyParser) parseGroup(name, threshold string, members []string) error {
	k, _ := parseDecimal(threshold)
	switch threshold {
	case "any":
		k = 1
	case "all":
		k = uint64(len(members))
	}
	if k < 1 || k > uint64(len(members)) {
		return fmt.Errorf("the threshold must be any, all, or 1 to %d", len(members))
	}
	group := &rule{threshold: int(k)}
	for _, name := range members {
		member, err := p.use(name)
		if err != nil {
			return err
		}
		group.members, p.names[name] = append(group.members, member), nil
	}
	return p.define(name, group)
}

func (p *policyParser) define(name string, r *rule) error {
	if _, exists := p.names[name]; exists {
		return fmt.Errorf("the name %q is reserved or already defined", name)
	}
	p.names[name] = r
	return nil
}

func (p *policyParser) use(name string) (*rule, error) {
	if r := p.names[name]; r != nil {
		return r, nil
	}
	return nil, fmt.Errorf("the name %q is not defined, or is already a member of a group", name)
}
