//! `quorate evidence`: verifies and submits files that prove that a node lied.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_client::files::read_receipt;
use quorate_client::{Error, Evidence};
use quorate_config::cluster::Cluster;
use quorate_context::policy_files;
use quorate_core::evidence::{Culprit, EvidenceError, Keys, Verdict};
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::online;

/// Verify or submit evidence of node misbehaviour
#[derive(Debug, Subcommand)]
#[command(after_help = "\
When a command finds signed statements that contradict each other, it saves them as evidence,
submits them to the cluster and exits with code 10. Anyone can verify the evidence file offline
using only public keys.

  quorate evidence verify evidence-default-26-0a1b2c3d.json --policy default.policy
  quorate evidence submit evidence-default-26-0a1b2c3d.json")]
pub(crate) enum Command {
    /// Verify evidence and report whose keys signed it; exits with code 10 if it proves nothing
    Verify {
        /// Evidence file
        #[arg(value_name = "FILE")]
        file: PathBuf,

        /// Path to the cluster.toml of any node, which supplies the keys that sign blocks
        #[arg(long, value_name = "FILE")]
        cluster_file: Option<PathBuf>,
    },
    /// Send evidence to all nodes, which verify it and permanently isolate the guilty nodes
    Submit {
        /// Evidence file
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
}

/// The document `evidence`.
#[derive(Debug, Serialize)]
struct Document {
    file: String,
    /// `fork`, `rewrite`, `rollback`, `equivocation` or `disagreement`.
    lie: &'static str,
    /// `guilty`: each of the keys; `suspects`: one of the two.
    verdict: &'static str,
    keys: Vec<String>,
    origin: Option<String>,
    sizes: Vec<String>,
    log_roots: Vec<String>,
    verified: bool,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::Verify { file, cluster_file } => verify(global, file, cluster_file.as_deref()),
        Command::Submit { file } => submit(global, file),
    }
}

fn verify(global: &Global, file: &Path, cluster_file: Option<&Path>) -> Result<Exit, CliError> {
    let keys = keys(global, cluster_file)?;
    let refused = |error: EvidenceError| {
        let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}"));
        CliError::unverified(
            format!("evidence {}: {error}{}", file.display(), cause.unwrap_or_default()),
            "it proves nothing against any key that is known here; `quorate policy show` shows the known keys",
        )
    };
    let evidence = Evidence::parse(&read_receipt(file)?).map_err(refused)?;
    let verdict = evidence.verify(&keys).map_err(refused)?;
    global.output().result("evidence", &describe(file, &evidence, &verdict), table)
}

/// The cosigners of the policy; with a cluster file, its cosigners and block keys too.
fn keys(global: &Global, cluster_file: Option<&Path>) -> Result<Keys, CliError> {
    let policies = global.settings()?.policy;
    let Some(path) = cluster_file else {
        return Ok(Keys::from(&policy_files::load(&policies)?));
    };
    let cluster = Cluster::load(path)
        .map_err(|error| CliError::usage(error, "give the cluster.toml file from any node's directory"))?;
    let mut cosigners: Vec<_> = cluster.members.values().map(|member| member.cosigner.clone()).collect();
    if !policies.is_empty() {
        cosigners.extend(policy_files::load(&policies)?.keys().iter().cloned());
    }
    let proposers: Vec<_> = cluster.members.values().map(|member| member.block_key).collect();
    Ok(Keys::new(&cosigners, &proposers))
}

fn describe(file: &Path, evidence: &Evidence, verdict: &Verdict) -> Document {
    let culprit = |culprit: &Culprit| match culprit {
        Culprit::Cosigner(key) => key.name().to_owned(),
        Culprit::Proposer(key) => format!("block key {key}"),
    };
    let (verdict, keys) = match verdict {
        Verdict::Guilty { culprits, .. } => ("guilty", culprits.iter().map(culprit).collect()),
        Verdict::Suspects { keys, .. } => {
            ("suspects", keys.iter().map(|key| key.name().to_owned()).collect())
        }
    };
    let notes = evidence.notes();
    Document {
        file: file.display().to_string(),
        lie: evidence.kind().as_str(),
        verdict,
        keys,
        origin: notes.first().map(|note| note.checkpoint().origin.clone()),
        sizes: notes.iter().map(|note| note.checkpoint().size.to_string()).collect(),
        log_roots: notes.iter().map(|note| hex::encode(note.checkpoint().root.as_bytes())).collect(),
        verified: true,
    }
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["", ""]);
    table.row(["proven", &format!("a {}", document.lie)]);
    for key in &document.keys {
        table.row([if document.verdict == "guilty" { "guilty" } else { "one of" }, &text::line(key)]);
    }
    if let Some(origin) = &document.origin {
        table.row(["ledger", &text::line(origin)]);
    }
    for (size, root) in document.sizes.iter().zip(&document.log_roots) {
        table.row(["signed", &format!("size {size}, root {root}")]);
    }
    table.to_string()
}

/// The JSON output `submission`.
#[derive(Debug, Serialize)]
struct Submission {
    file: String,
    replicas: Vec<Response>,
}

#[derive(Debug, Serialize)]
struct Response {
    endpoint: String,
    /// The nodes that the evidence convicts, according to this replica.
    convicted: Vec<String>,
    error: Option<String>,
}

/// `quorate evidence submit`: sends evidence to every node.
fn submit(global: &Global, file: &Path) -> Result<Exit, CliError> {
    let invalid = |error: &dyn Display| {
        let next =
            "it proves nothing against a node of this cluster; check it with `quorate evidence verify`";
        CliError::unverified(format!("evidence {}: {error}", file.display()), next)
    };
    let evidence = Evidence::parse(&read_receipt(file)?).map_err(|error| invalid(&error))?;
    let results = online(global, async |session| Ok(session.client.submit_evidence(&evidence).await))?;
    let errors: Vec<&Error> = results.iter().filter_map(|(_, result)| result.as_ref().err()).collect();
    if let Some(first) = errors.first().filter(|_| errors.len() == results.len()) {
        let rejection = errors.iter().find(|error| matches!(error, Error::InvalidArgument { .. }));
        return Err(rejection.map_or_else(|| Error::clone(first).into(), |error| invalid(error)));
    }
    let responses = results.into_iter().map(|(endpoint, result)| Response {
        endpoint,
        convicted: result.iter().flatten().map(ToString::to_string).collect(),
        error: result.err().map(|error| error.to_string()),
    });
    let document = Submission { file: file.display().to_string(), replicas: responses.collect() };
    global.output().result("submission", &document, submission_table)
}

fn submission_table(document: &Submission) -> String {
    let mut table = Table::new(["ENDPOINT", "RESULT"]);
    for response in &document.replicas {
        let result = match &response.error {
            Some(error) => error.clone(),
            None if response.convicted.is_empty() => "no node is convicted".to_owned(),
            None => format!("convicted node {}", response.convicted.join(" and node ")),
        };
        table.row([&text::line(&response.endpoint), &text::line(&result)]);
    }
    table.to_string()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::Parser as _;
    use quorate_core::checkpoint::Checkpoint;
    use quorate_core::hash::Hash;
    use quorate_core::key::{CosignerKey, LogKey};
    use quorate_core::name::{ClusterId, ClusterOrigin, LedgerName};
    use quorate_core::note::SignedNote;
    use quorate_core::policy::Policy;
    use quorate_core::position::{NodeId, TreeSize};

    use super::*;
    use crate::cli::Cli;
    use crate::evidence::keep_or_print;
    use crate::output::golden::{compact, some};

    fn cluster() -> ClusterOrigin {
        ClusterOrigin::new("test", &ClusterId::new([7; 16])).unwrap()
    }

    fn cosigner(node: u8) -> CosignerKey {
        CosignerKey::from_seed(&cluster().node(NodeId::new(node.into())), &[node; 32]).unwrap()
    }

    /// Node 1 signed two roots for size 7 of `default`.
    fn fork() -> Evidence {
        let key = cosigner(1);
        let origin = cluster().ledger(&LedgerName::new("default").unwrap());
        let notes = [1, 2].map(|byte| {
            let checkpoint = Checkpoint {
                origin: origin.as_str().to_owned(),
                size: TreeSize::new(7),
                root: Hash::new([byte; 32]),
            };
            let mut note = SignedNote::new(checkpoint);
            note.add(key.cosign(note.checkpoint(), 1_790_000_000).unwrap().to_line());
            note.open(&[key.verifier().clone()]).unwrap()
        });
        Evidence::of_notes(&notes[0], &notes[1]).unwrap()
    }

    #[test]
    fn evidence_is_kept_under_its_own_name_and_reads_back() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("proofs").display().to_string();
        let global = Cli::try_parse_from(["quorate", "--evidence-dir", &place, "status"]).unwrap().global;
        let evidence = fork();
        let path = keep_or_print(&global, &evidence).unwrap();
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(name.starts_with("evidence-default-7-") && name.ends_with(".json"), "{name}");
        assert_eq!(keep_or_print(&global, &evidence).unwrap(), path, "the same proof is one file");
        assert_eq!(fs::read_dir(place).unwrap().count(), 1);
        assert_eq!(Evidence::parse(&fs::read_to_string(path).unwrap()).unwrap(), evidence);
    }

    /// Not by `Cli::run`, which would have every command compiled a second time for the tests.
    fn verified(file: &str, policy: &str) -> Result<Exit, CliError> {
        let line = ["quorate", "-o", "json", "evidence", "verify", file, "--policy", policy];
        let command = Command::Verify { file: file.into(), cluster_file: None };
        run(&Cli::try_parse_from(line).unwrap().global, &command)
    }

    #[test]
    fn evidence_counts_for_who_knows_the_key_and_for_nobody_else() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name).display().to_string();
        let evidence = fork();
        let log = LogKey::derive(&[9; 32], &cluster().ledger(&LedgerName::new("default").unwrap()));
        let policy = |node: u8| {
            Policy::majority(log.verifier(), &[cosigner(node).verifier().clone()]).unwrap().to_bytes()
        };
        fs::write(at("known.policy"), policy(1)).unwrap();
        fs::write(at("other.policy"), policy(2)).unwrap();
        fs::write(at("evidence.json"), format!("{}\n", evidence.to_json())).unwrap();
        fs::write(at("broken.json"), evidence.to_json().replace("\"fork\"", "\"rollback\"")).unwrap();
        let verify = |file: &str, policy: &str| verified(&at(file), &at(policy));
        assert_eq!(verify("evidence.json", "known.policy").unwrap(), Exit::Done);
        for (file, policy) in [("evidence.json", "other.policy"), ("broken.json", "known.policy")] {
            let error = verify(file, policy).unwrap_err();
            assert_eq!(error.exit().0, Exit::Unverified, "{error}");
            assert!(error.to_string().contains(file), "{error}");
        }
    }

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            file: "e.json".into(),
            lie: "fork",
            verdict: "guilty",
            keys: vec!["acme/0a1b2c3d/node/1".into()],
            origin: some("acme/0a1b2c3d/default"),
            sizes: vec!["7".into(), "7".into()],
            log_roots: vec!["00".into(), "01".into()],
            verified: true,
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "evidence","file": "e.json","lie": "fork","verdict": "guilty","#,
            r#""keys": ["acme/0a1b2c3d/node/1"],"origin": "acme/0a1b2c3d/default","sizes": ["7","7"],"#,
            r#""log_roots": ["00","01"],"verified": true}"#
        );
        assert_eq!(compact("evidence", &document), expected);
    }
}
