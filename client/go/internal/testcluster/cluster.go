// Package testcluster runs real nodes on the loopback address for the tests of this module. It ends only processes that it started.
package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Timeout is generous, because other suites run at the same time.
const Timeout = 2 * time.Minute

// T is the part of [testing.TB] that TestMain can provide too.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
	TempDir() string
	Cleanup(func())
}

// Cluster is a set of nodes with access control enabled.
type Cluster struct {
	Dir   string
	Nodes map[int]*Node
	t     T
}

// Node is one server process.
type Node struct {
	Endpoint, Config string
	// Process is nil while the node is stopped.
	Process *os.Process
	http    string
}

// Binary returns the path of the command line.
func Binary() string { return os.Getenv("QUORATE_BIN") }

// The ports lie below those of outgoing connections and of the other suites.
const firstPort, ports = 2000, 1900

var (
	basePort = rand.IntN(ports)
	nextPort atomic.Int32
)

// FreePort returns a port on the loopback address that no other test uses.
func FreePort() int {
	for {
		port := firstPort + (basePort+int(nextPort.Add(1)))%ports
		if listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			listener.Close()
			return port
		}
	}
}

// Start creates and starts a cluster.
func Start(t T, size int, initFlags ...string) *Cluster {
	t.Helper()
	return create(t, size, append([]string{"init", "--name=test.example/go"}, initFlags...))
}

// Restore backs the cluster up, stops it, and starts a new one from the backup.
func (c *Cluster) Restore() *Cluster {
	c.t.Helper()
	backup := filepath.Join(c.t.TempDir(), "backup")
	c.Run("backup", "create", "--out", backup)
	c.Stop()
	return create(c.t, len(c.Nodes), []string{"backup", "restore", backup, "--policy", c.Path("client/_system.policy")})
}

// create runs a command that writes the files of a cluster, and starts its nodes.
func create(t T, size int, args []string) *Cluster {
	t.Helper()
	c := &Cluster{Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: map[int]*Node{}, t: t}
	t.Cleanup(c.Stop)
	args = append(args, "--listen=127.0.0.1", "--out", c.Dir)
	for id := 1; id <= size; id++ {
		args = append(args, fmt.Sprintf("--node=%d=%s", id, c.newNode(id)))
	}
	if output, err := exec.Command(Binary(), args...).CombinedOutput(); err != nil {
		t.Fatalf("quorate %s: %v: %s", args[0], err, output)
	}
	c.Restart()
	return c
}

// newNode returns the host and ports, as the command line takes them.
func (c *Cluster) newNode(id int) string {
	client, peer, web := FreePort(), FreePort(), FreePort()
	c.Nodes[id] = &Node{
		Endpoint: fmt.Sprint("127.0.0.1:", client), Config: c.Path(fmt.Sprintf("node-%d/quorate.toml", id)),
		http: fmt.Sprint("http://127.0.0.1:", web),
	}
	return fmt.Sprintf("127.0.0.1:%d:%d:%d", client, peer, web)
}

// With returns the cluster for use in another test.
func (c *Cluster) With(t T) *Cluster { return &Cluster{c.Dir, c.Nodes, t} }

// Path returns the path of a file that `quorate init` wrote.
func (c *Cluster) Path(name string) string { return filepath.Join(c.Dir, name) }

// Read returns the contents of such a file.
func (c *Cluster) Read(name string) []byte {
	file, err := os.ReadFile(c.Path(name))
	if err != nil {
		c.t.Fatalf("%v", err)
	}
	return file
}

// Endpoints returns the client addresses in the order of the node IDs.
func (c *Cluster) Endpoints() (endpoints []string) {
	for _, id := range slices.Sorted(maps.Keys(c.Nodes)) {
		endpoints = append(endpoints, c.Nodes[id].Endpoint)
	}
	return endpoints
}

// Restart starts the nodes that are stopped, and waits until all are ready.
func (c *Cluster) Restart() {
	c.t.Helper()
	for _, node := range c.Nodes {
		if node.Process != nil {
			continue
		}
		log, err := os.OpenFile(node.Config+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		server := exec.Command(Binary(), "server", "--config", node.Config)
		server.Env, server.Stderr = []string{}, log
		if err = errors.Join(err, server.Start(), log.Close()); err != nil {
			c.t.Fatalf("starting a node: %v", err)
		}
		node.Process = server.Process
	}
	for id, node := range c.Nodes {
		for deadline := time.Now().Add(Timeout); !node.isReady(); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				log, _ := os.ReadFile(node.Config + ".log")
				c.t.Fatalf("node %d is not ready:\n%s", id, log)
			}
		}
	}
}

func (n *Node) isReady() bool {
	response, err := (&http.Client{Timeout: 5 * time.Second}).Get(n.http + "/readyz")
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// Kill ends the node's process with SIGKILL.
func (n *Node) Kill() {
	if n.Process != nil {
		n.Process.Kill()
		n.Process.Wait()
		n.Process = nil
	}
}

// Stop kills all nodes.
func (c *Cluster) Stop() {
	for _, node := range c.Nodes {
		node.Kill()
	}
}

// Join adds a node that does not vote yet.
func (c *Cluster) Join(id int) {
	c.t.Helper()
	invitation := filepath.Join(c.t.TempDir(), "invitation")
	c.Run("member", "invite", "--authority", c.Path("authority"), "--host", c.newNode(id), "--out", invitation)
	c.Run("join", "--invite", invitation, "--dir", filepath.Dir(c.Nodes[id].Config))
	c.Restart()
	c.Run("member", "add", fmt.Sprint(id))
}

// Environment returns the variables with which the command line reaches the cluster as an operator.
func (c *Cluster) Environment() []string {
	return []string{
		"QUORATE_CONFIG=" + c.Path("contexts.toml"),
		"QUORATE_ENDPOINTS=" + strings.Join(c.Endpoints(), ","),
		"QUORATE_POLICY=" + c.Path("client/_system.policy"),
		"QUORATE_CACERT=" + c.Path("client/authority.crt"),
		"QUORATE_CERT=" + c.Path("operator/operator.crt"),
		"QUORATE_CERT_KEY=" + c.Path("operator/operator.key"),
		"QUORATE_TRUST_DIR=" + c.Path("trust"),
		"QUORATE_TIMEOUT=2m",
	}
}

// Command prepares a program to run in that environment, with the command line on its path.
func (c *Cluster) Command(program string, args ...string) *exec.Cmd {
	command := exec.Command(program, args...)
	command.Env = append(c.Environment(), "HOME="+c.Dir, "PATH="+filepath.Dir(Binary())+":"+os.Getenv("PATH"))
	return command
}

// Run runs the command line, and returns its output.
func (c *Cluster) Run(args ...string) string {
	c.t.Helper()
	return Output(c.t, c.Command(Binary(), args...))
}

// Output runs a command that must succeed.
func Output(t T, command *exec.Cmd) string {
	t.Helper()
	var stderr bytes.Buffer
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", command, err, output, &stderr)
	}
	return string(output)
}
