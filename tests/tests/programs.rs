//! The examples of docs/programs.md: a Go and a Python program with nothing but generated stubs and the status libraries of
//! their languages. They follow the leader when it is killed, and learn which field of a request is wrong.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader, Read as _, Write as _},
    path::Path,
    process::{Command, Stdio},
};

use prost::Message as _;
use prost_types::{
    FileDescriptorSet,
    compiler::{CodeGeneratorRequest, CodeGeneratorResponse},
};
use quorate_tests::{cluster::Cluster, go::Go, house::root, python::Python};

use crate::{
    credentials::support::{ok, operator},
    hardened::support::hardened,
};

/// The files that a program needs stubs of.
const FILES: [&str; 2] = ["quorate/v1/proof.proto", "quorate/v1/ledger.proto"];

/// What both programs say at their end, as the document shows it.
const END: [&str; 5] = [
    "line/1 KEY_STATE_PRESENT revision 1 one",
    "gone KEY_STATE_DELETED revision 2",
    "old KEY_STATE_EXPIRED revision 1",
    "other KEY_STATE_NEVER_WRITTEN revision 0",
    "key_empty writes[0].put.key nothing was done",
];

/// Registers an ECDSA certificate with the commands on the page, and passes it to the program.
fn register(cluster: &Cluster, page: &str, program: &mut Command) {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap();
    for (variable, name, contents) in
        [("CLIENT_CERT", "client.crt", certificate.pem()), ("CLIENT_KEY", "client.key", key.serialize_pem())]
    {
        fs::write(cluster.path().join(name), contents).unwrap();
        program.env(variable, cluster.path().join(name));
    }
    for line in page.lines().filter(|line| line.starts_with("quorate access ")) {
        ok(&operator(cluster), line.trim_start_matches("quorate "));
    }
}

/// Runs a program against a cluster with default settings, whose leader is killed meanwhile.
async fn lives_through_a_failover(mut program: Command) {
    let page = fs::read_to_string(root().join("docs/programs.md")).unwrap();
    let mut cluster = hardened(3);
    let client = cluster.client("trust");
    register(&cluster, &page, &mut program);
    program.arg(cluster.path().join("client/authority.crt"));
    program.args(cluster.nodes.values().map(|node| node.client.to_string()));
    let mut child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut input, mut output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
    let mut store = |line: &str| {
        writeln!(input, "{line}").unwrap();
        let mut said = String::new();
        // The program gives up by itself, which ends this.
        output.read_line(&mut said).unwrap();
        assert!(said.contains("is at log index"), "{line}: {said:?}");
    };
    ["one", "two"].iter().for_each(|line| store(line));
    let leader = cluster.leader(&client).await;
    cluster.kill(leader);
    ["three", "four"].iter().for_each(|line| store(line));
    drop(input);
    let mut said = String::new();
    output.read_to_string(&mut said).unwrap();
    assert!(child.wait().unwrap().success(), "{said}");
    assert_eq!(said.lines().map(str::trim_end).collect::<Vec<_>>(), END);
    assert!(page.contains(&END.join("\n")), "docs/programs.md shows something else");
}

/// Writes the stubs that a plugin of protoc makes into a folder.
fn generate(plugin: &Path, folder: &Path) {
    let mut files = FileDescriptorSet::decode(quorate_proto::DESCRIPTORS).unwrap().file;
    files.retain(|file| FILES.contains(&file.name()));
    let request = CodeGeneratorRequest {
        file_to_generate: FILES.map(str::to_owned).to_vec(),
        parameter: Some("paths=source_relative".to_owned()),
        proto_file: files,
        ..CodeGeneratorRequest::default()
    };
    let asked = folder.join("request");
    fs::write(&asked, request.encode_to_vec()).unwrap();
    let answer = Command::new(plugin).stdin(File::open(&asked).unwrap()).output().unwrap().stdout;
    let answer = CodeGeneratorResponse::decode(answer.as_slice()).unwrap();
    assert_eq!(answer.error, None);
    for file in answer.file {
        let path = folder.join(file.name());
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, file.content()).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_in_go_lives_through_a_failover() {
    let copy = tempfile::tempdir().unwrap();
    for file in fs::read_dir(root().join("docs/programs/go")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    let Some(go) = Go::find_for(copy.path().to_owned()) else {
        return;
    };
    let built = |name: &str, package: &str| {
        let path = copy.path().join(name);
        let (code, said) = go.run(["build", "-o", path.to_str().unwrap(), package]);
        assert_eq!(code, 0, "{package}: {said}");
        path
    };
    generate(&built("for-messages", "google.golang.org/protobuf/cmd/protoc-gen-go"), copy.path());
    generate(&built("for-calls", "google.golang.org/grpc/cmd/protoc-gen-go-grpc"), copy.path());
    lives_through_a_failover(Command::new(built("program", "."))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_in_python_lives_through_a_failover() {
    let Some(python) = Python::with(&["grpcio", "grpcio-status", "grpcio-tools"]) else {
        return;
    };
    let protos = root().join("proto/proto");
    let stubs =
        ["-m", "grpc_tools.protoc", "-I", protos.to_str().unwrap(), "--python_out=.", "--grpc_python_out=."];
    python.run(&[&stubs[..], &FILES].concat()).unwrap();
    let mut program = Command::new(python.program());
    program.arg(root().join("docs/programs/python/example.py")).env("PYTHONPATH", python.folder());
    lives_through_a_failover(program).await;
}
