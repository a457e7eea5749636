//! Events from arguments, pipes and files are stored once and in order, through crashes, outages and rotations.
//! The scenarios that need no process are in `records/trail/events/tests/rules`.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::ops::Range;
use std::process::{Child, Stdio};
use std::time::Duration;

use quorate_tests::clock::wait_until;
use quorate_tests::cluster::Cluster;
use quorate_tests::process;
use quorate_tests::shell::{Ran, Shell};

const LIMIT: Duration = Duration::from_secs(60);

/// A stream in a ledger of its own, and a directory for its files.
struct Scene {
    shell: Shell,
    name: &'static str,
}

/// A command that is killed when this is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

impl Scene {
    fn new(cluster: &Cluster, name: &'static str) -> Self {
        let scene = Self { shell: Shell::of(cluster).operator().with("QUORATE_LEDGER", name), name };
        fs::create_dir(scene.shell.dir().join(name)).unwrap();
        scene.sh(&format!("quorate ledger create {name}"));
        scene
    }

    fn run(&self, script: &str) -> Ran {
        self.shell.script(&format!("set -eo pipefail; cd \"$HOME/{}\"; {script}", self.name))
    }

    #[track_caller]
    fn sh(&self, script: &str) -> Ran {
        let ran = self.run(script);
        assert_eq!(ran.code, 0, "{script}: {}", ran.stderr);
        ran
    }

    #[track_caller]
    fn fails(&self, script: &str, words: &str) {
        let ran = self.run(script);
        assert!(ran.code != 0 && ran.stderr.contains(words), "{script}: {ran:?}");
    }

    fn start(&self, arguments: &str) -> Running {
        let directory = self.shell.dir().join(self.name);
        let errors = fs::File::create(directory.join("errors")).unwrap();
        let mut command = self.shell.command(arguments.split(' '));
        command.current_dir(directory).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(errors);
        Running(command.spawn().unwrap())
    }

    fn events(&self) -> String {
        self.sh("quorate events --raw").stdout
    }

    /// Waits until the stream holds the numbers below `end`, and fails as soon as it holds anything else.
    #[track_caller]
    fn expect(&self, end: u32) {
        let expected = numbers(0..end);
        wait_until("the events arrive", || {
            let events = self.events();
            let difference = events.lines().zip(expected.lines().chain(["the end"])).find(|(a, b)| a != b);
            assert_eq!(difference, None);
            events == expected
        });
    }
}

fn numbers(range: Range<u32>) -> String {
    range.map(|number| format!("{number}\n")).collect()
}

#[test]
fn a_pipe_keeps_its_order_through_an_outage() {
    let cluster = Cluster::start(1);
    let scene = Scene::new(&cluster, "pipe");
    let mut append = scene.start("append --timeout 1s");
    let mut pipe = append.0.stdin.take().unwrap();
    pipe.write_all(b"0\n").unwrap();
    scene.expect(1);

    // The requests time out, and are executed when the node continues, together with their retries.
    process::send(cluster.pid(1), "STOP");
    pipe.write_all(numbers(1..9_000).as_bytes()).unwrap();
    wait_until("it retries", || scene.sh("cat errors").stdout.contains("retrying"));
    process::send(cluster.pid(1), "CONT");
    pipe.write_all(b"9000\nunfinished").unwrap();
    scene.expect(9_001);
    assert!(process::signal(&mut append.0, "TERM", LIMIT).success());
}

#[test]
fn arguments_and_files() {
    let cluster = Cluster::start(1);
    arguments_and_reading(&Scene::new(&cluster, "arguments"));
    truncation_while_paused(&Scene::new(&cluster, "paused"));
    gaps(&Scene::new(&cluster, "gaps"));
    crashes(&Scene::new(&cluster, "crashes"));
    a_writer_needs_no_other_role(&Scene::new(&cluster, "writer"));
}

fn arguments_and_reading(scene: &Scene) {
    let append = || scene.sh("quorate append a b --idempotency-key once -o json").document();
    let (first, again) = (append(), append());
    assert_eq!((&again["last_key"], &again["known"]), (&first["last_key"], &true.into()));
    scene.sh(r"quorate append --stream default2 other; printf '\xef\xbb\xbfc\r\n\n\033d' | quorate append");
    assert_eq!(scene.events(), "a\nb\nc\n\x1bd\n");
    assert!(!scene.sh("quorate events").stdout.contains('\x1b'));

    let key = first["first_key"].as_str().unwrap();
    assert_eq!(scene.sh(&format!("quorate events --raw --after {key} --limit 2")).stdout, "b\nc\n");
    scene.sh(&format!("quorate erase {key} --revision 1 --i-understand {key}"));
    let erased = scene.sh("quorate events --limit 1 -o json").document();
    assert_eq!((&erased["erased"], &erased["value"]), (&true.into(), &serde_json::Value::Null));

    scene.fails("{ echo e; tr '\\0' x </dev/zero; } | quorate append", "appended 1 event");
    let long = scene.sh(
        "yes | tr -d '\\n' | head -c 5000000 >x || true; quorate append --stream x --split-long-lines <x",
    );
    assert!(long.stdout.contains("appended 2 events"), "{long:?}");
    scene.fails("quorate append --follow app.log", "cannot be used with");
    scene.fails("echo f | gzip | quorate append", "gzip");
    let followed =
        scene.sh("quorate events --follow --limit 6 --raw & sleep 0.5; quorate append f >/dev/null; wait $!");
    assert_eq!(followed.stdout, "b\nc\n\x1bd\ne\nf\n");
}

/// The file has grown past the old offset before the command can notice its truncation.
fn truncation_while_paused(scene: &Scene) {
    scene.sh("echo earlier > app.log.1; touch -d yesterday app.log.1; seq 0 29 > app.log");
    let mut append = scene.start("append --file app.log --follow");
    scene.expect(30);
    process::send(append.0.id(), "STOP");
    scene.sh("seq 30 39 >> app.log; mv app.log.1 app.log.2; cp app.log app.log.1; seq 40 99 > app.log");
    process::send(append.0.id(), "CONT");
    scene.expect(100);
    assert!(process::signal(&mut append.0, "TERM", LIMIT).success());
}

fn gaps(scene: &Scene) {
    let append = "quorate append --file app.log";
    scene.sh(&format!(
        "echo 0 > app.log; {append}; echo 1 >> app.log; mkdir old; mv app.log old/a; echo 2 > app.log"
    ));
    scene.fails(append, "--allow-gap");
    scene.sh(&format!("{append} --rotated 'old/*'; echo 3 > app.log; {append} --allow-gap"));
    scene.expect(4);
}

/// Two processes compete for the file, and each is killed soon after it has made progress.
fn crashes(scene: &Scene) {
    let path = scene.shell.dir().join(scene.name).join("app.log");
    let mut file = OpenOptions::new().create(true).append(true).open(path).unwrap();
    let position = || scene.sh("quorate scan --prefix events.positions/").stdout;
    let mut end = 0;
    for _ in 0..3 {
        let before = position();
        let _both = [0, 1].map(|_| scene.start("append --file app.log --follow"));
        wait_until("the position moves", || {
            file.write_all(numbers(end..end + 50).as_bytes()).unwrap();
            end += 50;
            position() != before
        });
    }
    scene.sh("quorate append --file app.log");
    scene.expect(end);
}

fn a_writer_needs_no_other_role(scene: &Scene) {
    scene.sh("quorate access close --yes; quorate access add w --role writer --ledger writer --prefix events --out key");
    let as_writer = "unset QUORATE_CERT QUORATE_CERT_KEY; export QUORATE_API_KEY_FILE=key";
    scene.sh(&format!(
        "{as_writer}; for n in 0 1; do echo $n >> app.log; quorate append --file app.log; done"
    ));
    scene.fails(&format!("{as_writer}; quorate events"), "not_permitted");
    scene.expect(2);
}
