//! Socket addresses. `[::]` means all addresses of both families, and an IPv4 peer always has its IPv4 address.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

/// The length of the kernel's queue of connections, as in the standard library.
const BACKLOG: i32 = 128;

/// The address to dial for one that is listened on. A container may lack `::1`, but never `127.0.0.1`.
#[must_use]
pub fn reachable(address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, address.port()).into() } else { address }
}

/// Converts an IPv4-mapped address, as which a dual-stack socket reports IPv4 peers.
pub(crate) fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// Opens a non-blocking listener. `[::]` accepts IPv4 whatever `net.ipv6.bindv6only` says, and on a kernel without IPv6.
///
/// # Errors
/// Those of the operating system.
pub fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = match Socket::new(Domain::for_address(address), Type::STREAM, None) {
        Err(error)
            if address.is_ipv6()
                && address.ip().is_unspecified()
                && Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) =>
        {
            return bind((Ipv4Addr::UNSPECIFIED, address.port()).into());
        }
        socket => socket?,
    };
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}
