//! A TCP relay in front of a store that delays a client's requests, as a paused process or a network partition does.

use std::{
    io::{self, Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex},
    thread,
};

/// Passes requests on until a given change. That request and all later ones wait for [`Relay::resume`].
pub struct Relay {
    /// Where it listens.
    pub endpoint: String,
    gate: Arc<Gate>,
}

struct Gate {
    state: Mutex<State>,
    opened: Condvar,
    counts: fn(&str) -> bool,
}

enum State {
    /// How many more changes pass.
    Counting(usize),
    /// The first line of the request that is held back.
    Closed(String),
    Open,
}

impl Gate {
    fn pass(&self, bytes: &[u8]) {
        let mut state = self.state.lock().unwrap();
        if let State::Counting(left) = *state
            && [&b"PUT /"[..], b"DELETE /", b"POST /"].iter().any(|method| bytes.starts_with(method))
        {
            let line = String::from_utf8_lossy(bytes).split(['?', '\r']).next().unwrap().to_owned();
            if (self.counts)(&line) {
                *state = left.checked_sub(1).map_or(State::Closed(line), State::Counting);
            }
        }
        drop(self.opened.wait_while(state, |state| matches!(state, State::Closed(_))).unwrap());
    }
}

impl Relay {
    /// Relays to the store at `endpoint`, and lets this many writes and removals pass. `counts` selects them by their method
    /// and path.
    pub fn start(endpoint: &str, changes: usize, counts: fn(&str) -> bool) -> Self {
        let store = endpoint.trim_start_matches("http://").to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let gate =
            Arc::new(Gate { state: Mutex::new(State::Counting(changes)), opened: Condvar::new(), counts });
        let relay =
            Self { endpoint: format!("http://{}", listener.local_addr().unwrap()), gate: gate.clone() };
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (store, gate) = (store.clone(), Arc::clone(&gate));
                thread::spawn(move || forward(&client, &store, &gate));
            }
        });
        relay
    }

    /// The method and path of the first request that is held back.
    pub fn held(&self) -> Option<String> {
        match &*self.gate.state.lock().unwrap() {
            State::Closed(request) => Some(request.clone()),
            _ => None,
        }
    }

    /// Delivers what was held back, and everything after it.
    pub fn resume(&self) {
        *self.gate.state.lock().unwrap() = State::Open;
        self.gate.opened.notify_all();
    }
}

fn forward(mut client: &TcpStream, store: &str, gate: &Gate) -> io::Result<()> {
    let store = TcpStream::connect(store)?;
    store.set_nodelay(true)?;
    client.set_nodelay(true)?;
    let (mut responses, mut back) = (store.try_clone()?, client.try_clone()?);
    thread::spawn(move || {
        io::copy(&mut responses, &mut back).ok();
        back.shutdown(Shutdown::Both)
    });
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        gate.pass(&buffer[..length]);
        (&store).write_all(&buffer[..length])?;
    }
    store.shutdown(Shutdown::Both)
}
