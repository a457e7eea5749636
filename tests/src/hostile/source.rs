//! The hostile source: threads that keep to their part of a processor, and to the nodes of the cluster that it is given.

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    io::{Read as _, Write},
    net::{SocketAddr, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
};

use crate::{clock::now, cluster::Cluster};

/// How long it waits for anything.
const WAIT: Duration = Duration::from_millis(100);
/// Connections that a thread keeps open and leaves alone.
const HELD: usize = 100;
/// So many threads send, because each waits most of the time.
const THREADS: u32 = 8;
/// Together they may use one of so many parts of a processor.
const PART: u32 = 4;

type Tls = StreamOwned<ClientConnection, TcpStream>;

/// The ports of a cluster.
#[derive(Clone)]
pub(super) struct Targets {
    client: Vec<SocketAddr>,
    peer: Vec<SocketAddr>,
    http: Vec<SocketAddr>,
    tls: Arc<ClientConfig>,
    nodes: Vec<u32>,
}

impl Targets {
    /// Those of a cluster that this process started.
    pub(super) fn of(cluster: &Cluster) -> Self {
        let read = |config| fs::read_to_string(config).expect("the configuration of a node");
        let nodes = cluster.nodes.values();
        let peer = nodes.clone().map(|node| peer_address(&read(&node.config))).collect();
        let (client, http) = nodes.map(|node| (node.client, node.http)).unzip();
        let nodes = cluster.nodes.keys().filter_map(|id| cluster.running(*id)).collect();
        Self { client, peer, http, tls: with_unknown_key(&cluster.authority_pem()), nodes }
    }

    /// Whether all nodes still run: one that ended may have left its ports to another program.
    fn are_ours(&self) -> bool {
        let runs = |node| fs::read(format!("/proc/{node}/cmdline")).is_ok_and(|line| !line.is_empty());
        self.nodes.iter().all(runs)
    }
}

/// The address of the peer port in a configuration.
fn peer_address(config: &str) -> SocketAddr {
    let line = config.lines().find_map(|line| line.trim().strip_prefix("peer = \""));
    line.and_then(|rest| rest.trim_end_matches('"').parse().ok())
        .expect("the configuration names the peer port")
}

/// TLS with a key that nobody registered.
fn with_unknown_key(authority: &[u8]) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_slice(authority).expect("the authority's certificate");
    roots.add(authority).expect("the authority's certificate");
    let own = rcgen::generate_simple_self_signed([]).expect("a certificate");
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).expect("a key");
    let provider = Arc::new(quorate_base::http::tls::provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.expect("protocol versions").with_root_certificates(roots);
    let mut config = config.with_client_auth_cert(vec![own.cert.der().clone()], key).expect("a certificate");
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}

/// Numbers that follow from a seed (SplitMix64).
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.next() % u64::try_from(end).unwrap_or(u64::MAX)).unwrap_or_default()
    }

    fn one<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }

    fn bytes(&mut self, most: usize) -> Vec<u8> {
        let length = self.below(most);
        std::iter::repeat_with(|| self.next().to_le_bytes()).flatten().take(length).collect()
    }
}

struct Source {
    targets: Targets,
    random: Random,
    /// Half-open and idle connections.
    held: VecDeque<TcpStream>,
    /// Finished handshakes, whose answers nobody reads.
    unread: VecDeque<Tls>,
}

type Kind = (&'static str, fn(&mut Source) -> std::io::Result<()>);

const KINDS: &[Kind] = &[
    ("TCP connections without a word", Source::silence),
    ("handshakes that stop halfway", Source::half_a_handshake),
    ("bytes that are no protocol", Source::noise),
    ("HTTP requests, malformed", Source::http),
    ("HTTP/2 frames, malformed", Source::frames),
    ("floods of calls on one connection", Source::flood),
    ("messages with wrong sizes", Source::sizes),
    ("large messages that never end", Source::unfinished),
];

/// How often each kind was sent, and the processor time that this took.
type Sent = (BTreeMap<&'static str, u64>, Duration);

/// Sends until it is stopped.
pub(super) fn send(targets: &Targets, seed: u64, stop: &AtomicBool) -> Sent {
    for address in targets.client.iter().chain(&targets.peer).chain(&targets.http) {
        assert!(address.ip().is_loopback(), "{address} is not of this machine");
    }
    thread::scope(|scope| {
        let seeds = (0..u64::from(THREADS)).map(|thread| seed.wrapping_mul(1_000).wrapping_add(thread));
        let threads: Vec<_> =
            seeds.map(|seed| scope.spawn(move || send_alone(targets, seed, stop))).collect();
        let mut all = Sent::default();
        for thread in threads {
            let (sent, used) = thread.join().expect("a thread goes on to the end");
            sent.into_iter().for_each(|(kind, count)| *all.0.entry(kind).or_default() += count);
            all.1 += used;
        }
        all
    })
}

fn send_alone(targets: &Targets, seed: u64, stop: &AtomicBool) -> Sent {
    let (held, unread) = (VecDeque::new(), VecDeque::new());
    let mut source = Source { targets: targets.clone(), random: Random(seed), held, unread };
    let (begun, mut sent) = (now(), BTreeMap::new());
    while !stop.load(Ordering::Relaxed) && targets.are_ours() {
        let (kind, act) = source.random.one(KINDS);
        // That a node hangs up is what it should do.
        act(&mut source).ok();
        *sent.entry(kind).or_default() += 1;
        source.held.drain(..source.held.len().saturating_sub(HELD));
        source.unread.drain(..source.unread.len().saturating_sub(HELD / 10));
        // Until no more than its part of the time was used.
        thread::sleep((processor_time() * PART * THREADS).saturating_sub(begun.elapsed()));
    }
    (sent, processor_time())
}

/// What this thread has used of the processors (proc(5), `schedstat`).
fn processor_time() -> Duration {
    let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanos = text.split(' ').next().and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.expect("the kernel says how long a thread ran"))
}

fn connect(address: SocketAddr) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, WAIT)?;
    stream.set_read_timeout(Some(WAIT))?;
    stream.set_write_timeout(Some(WAIT))?;
    Ok(stream)
}

impl Source {
    fn any_port(&mut self) -> SocketAddr {
        let ports = self.random.one(&[&self.targets.client, &self.targets.peer, &self.targets.http]);
        self.random.one(ports)
    }

    fn silence(&mut self) -> std::io::Result<()> {
        for _ in 0..self.random.below(20) {
            let port = self.any_port();
            self.held.push_back(connect(port)?);
        }
        Ok(())
    }

    fn half_a_handshake(&mut self) -> std::io::Result<()> {
        let port = self.random.one(&[&self.targets.client, &self.targets.peer]);
        let mut stream = connect(self.random.one(port))?;
        let name = ServerName::from(stream.peer_addr()?.ip());
        let mut hello = Vec::new();
        let tls = ClientConnection::new(Arc::clone(&self.targets.tls), name);
        tls.map_err(std::io::Error::other)?.write_tls(&mut hello)?;
        let cut = self.random.below(hello.len());
        stream.write_all(&hello[..cut])?;
        self.held.push_back(stream);
        Ok(())
    }

    fn noise(&mut self) -> std::io::Result<()> {
        let port = self.any_port();
        let mut stream = connect(port)?;
        stream.write_all(&self.random.bytes(64 << 10))?;
        self.held.push_back(stream);
        Ok(())
    }

    fn http(&mut self) -> std::io::Result<()> {
        let path =
            self.random.one(&["/default/checkpoint", "/default/tile/0/x999/999", "/metrics", "/%00", "//"]);
        let length = self.random.one(&["-1", "99999999999999999999", "0", "1000000000"]);
        let filler = "x".repeat(self.random.below(20 << 10));
        let mut stream = connect(self.random.one(&self.targets.http))?;
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\nfiller: {filler}\r\n\r\n"
        )?;
        self.held.push_back(stream);
        Ok(())
    }

    /// A finished handshake, and the beginning of HTTP/2.
    fn http2(&mut self) -> std::io::Result<Tls> {
        let stream = connect(self.random.one(&self.targets.client))?;
        let name = ServerName::from(stream.peer_addr()?.ip());
        let tls =
            ClientConnection::new(Arc::clone(&self.targets.tls), name).map_err(std::io::Error::other)?;
        let mut tls = StreamOwned::new(tls, stream);
        tls.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")?;
        tls.write_all(&frame(4, 0, 0, &[]))?;
        Ok(tls)
    }

    fn frames(&mut self) -> std::io::Result<()> {
        let mut tls = self.http2()?;
        for _ in 0..50 {
            let [kind, flags, ..] = self.random.next().to_le_bytes();
            let (stream, payload) = (self.random.below(9), self.random.bytes(64));
            let mut frame = frame(kind % 12, flags, stream, &payload);
            if self.random.below(4) == 0 {
                frame[..3].copy_from_slice(&[0xff; 3]);
            }
            tls.write_all(&frame)?;
        }
        tls.read(&mut [0; 1_024]).map(drop)
    }

    /// Begins many calls, and gives up half of them at once.
    fn flood(&mut self) -> std::io::Result<()> {
        let mut tls = self.http2()?;
        let calls = ["Commit", "Get", "Scan", "Status", "Subscribe", "CommitStream"];
        for number in 0..500 {
            let (stream, call) = (2 * number + 1, self.random.one(&calls));
            let mut frames = head(stream, call);
            frames.extend(match self.random.below(2) {
                0 => frame(3, 0, stream, &8_u32.to_be_bytes()),
                _ => frame(0, 1, stream, &[0; 5]),
            });
            tls.write_all(&frames)?;
        }
        self.unread.push_back(tls);
        Ok(())
    }

    /// Messages that are said to be shorter or longer than they are, or that hold nonsense.
    fn sizes(&mut self) -> std::io::Result<()> {
        let mut tls = self.http2()?;
        for number in 0..20 {
            let stream = 2 * number + 1;
            let said = self.random.one(&[0, 1, 255, 1 << 20, 40 << 20, i32::MAX.unsigned_abs(), u32::MAX]);
            let flag = self.random.one(&[0, 0, 1, 255]);
            let message = [&[flag][..], &said.to_be_bytes(), &self.random.bytes(2_000)].concat();
            let call = self.random.one(&["Commit", "CommitStream", "GetMany", "Scan"]);
            tls.write_all(&[head(stream, call), frame(0, 1, stream, &message)].concat())?;
        }
        tls.read(&mut [0; 1_024]).map(drop)
    }

    /// As much of large messages as the node takes.
    fn unfinished(&mut self) -> std::io::Result<()> {
        let mut tls = self.http2()?;
        for number in 0..8 {
            let stream = 2 * number + 1;
            let begin = [&[0][..], &(39_u32 << 20).to_be_bytes(), &[0x0a; 16_000]].concat();
            tls.write_all(&[head(stream, "Commit"), frame(0, 0, stream, &begin)].concat())?;
            for _ in 0..16 {
                tls.write_all(&frame(0, 0, stream, &[0x0a; 16_000]))?;
            }
        }
        self.unread.push_back(tls);
        Ok(())
    }
}

/// A frame of HTTP/2 (RFC 9113 §4.1).
fn frame(kind: u8, flags: u8, stream: usize, payload: &[u8]) -> Vec<u8> {
    let number = |number: usize| u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes();
    [&number(payload.len())[1..], &[kind, flags], &number(stream), payload].concat()
}

/// The head of a call, with every header as a literal (RFC 7541 §6.2.2).
fn head(stream: usize, call: &str) -> Vec<u8> {
    let path = format!("/quorate.v1.Ledger/{call}");
    let headers = [
        (":method", "POST"),
        (":scheme", "https"),
        (":path", &path),
        (":authority", "x"),
        ("te", "trailers"),
        ("content-type", "application/grpc"),
    ];
    let text = |text: &str| [&[u8::try_from(text.len()).unwrap_or_default()], text.as_bytes()].concat();
    let block = headers.iter().flat_map(|(name, value)| [vec![0], text(name), text(value)].concat());
    frame(1, 4, stream, &block.collect::<Vec<_>>())
}
