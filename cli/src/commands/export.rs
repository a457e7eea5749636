//! `quorate export`: a time range of a ledger or a trail, with the proof that it is complete.

use std::io::BufWriter;
use std::path::{Path, PathBuf};

use quorate_base::files::{Draft, Readers};
use quorate_client::EventStream;
use quorate_range::{End, Format, Streams, Summary};

use crate::args::{ArchiveArgs, Global, OutputFormat, TimeRangeArgs};
use crate::error::{CliError, Exit};
use crate::membership;
use crate::output::{range, text};
use crate::process::{StopSignal, on_termination};
use crate::session::{Session, reading};

/// Export a time range of a ledger or a trail with a proof, for an auditor
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Writes one row for each put, delete and erase that was committed in the range, and a proof file.
With both files and the ledger's policy, `quorate verify --range` checks offline that the rows are
genuine and that none is missing. The range of a trail covers all its ledgers, and reads dropped
ones from their archives. Requires the reader role. See docs/ranges.md.

  quorate export --since 2026-03-01 --until 2026-03-31 --out march.csv
  quorate export --since 7d --out week.jsonl
  quorate export --since 7d --stream tenant-a --out tenant-a.csv
  quorate verify --range march.csv --since 2026-03-01 --until 2026-03-31 --policy default.policy")]
pub(crate) struct Args {
    #[command(flatten)]
    times: TimeRangeArgs,

    /// Export only the events of this stream, and prove that none of them is missing; can be repeated
    #[arg(long = "stream", value_name = "NAME", value_parser = EventStream::new)]
    streams: Vec<EventStream>,

    /// File for the rows: JSON lines if its name ends with .jsonl, .ndjson or .json, and otherwise CSV; -o csv or -o jsonl overrides that
    #[arg(long, value_name = "FILE")]
    out: PathBuf,

    /// File for the proof [default: FILE.proof]
    #[arg(long, value_name = "FILE")]
    proof: Option<PathBuf>,

    /// Replace the files if they exist
    #[arg(long)]
    overwrite: bool,

    #[command(flatten)]
    archive: ArchiveArgs,
}

impl Args {
    fn format(&self, global: &Global) -> Format {
        let extension = self.out.extension().unwrap_or_default().to_ascii_lowercase();
        match global.output {
            OutputFormat::Csv => Format::Csv,
            OutputFormat::Jsonl => Format::JsonLines,
            _ if ["jsonl", "ndjson", "json"].iter().any(|json| extension == *json) => Format::JsonLines,
            _ => Format::Csv,
        }
    }
}

/// The streams that --stream names, or all keys without it.
pub(super) fn streams(named: &[EventStream]) -> Result<Streams, CliError> {
    if named.is_empty() {
        return Ok(Streams::all());
    }
    Streams::only(named.iter().cloned()).map_err(|error| CliError::usage(error, "use several exports"))
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let (times, streams) = (args.times.range()?, streams(&args.streams)?);
    let proof = args.proof.clone().unwrap_or_else(|| range::proof_beside(&args.out));
    let files = (begin(&args.out, args.overwrite)?, begin(&proof, args.overwrite)?);
    if files.0.target() == files.1.target() {
        return Err(CliError::usage("--out and --proof name the same file", "leave out --proof"));
    }
    let temporary = [&files.0, &files.1].map(|draft| draft.path().to_owned());
    let _cleanup =
        on_termination(move || temporary.iter().for_each(|path| drop(std::fs::remove_file(path))))?;
    reading(global, &args.archive, async |session| {
        let trail = session.trail().await?;
        let mut stop = StopSignal::listen()?;
        let bar = session.output.progress_bar("exporting", 0);
        let progress = |done, total| {
            bar.set_length(total);
            bar.set_position(done);
        };
        let writers = (BufWriter::new(files.0.file()), BufWriter::new(files.1.file()));
        let exported = tokio::select! {
            exported = Box::pin(quorate_range::export_streams(&trail, &streams, times, args.format(global), writers, progress)) => {
                exported.map_err(CliError::from)
            }
            signal = stop.received() => Err(CliError::other(format!("stopped by {signal}; no file was written"))),
        };
        bar.finish_and_clear();
        let summary = exported?;
        // The rows come last, so that new rows never lack their proof.
        files.1.replace().map_err(CliError::io("write", &proof))?;
        files.0.replace().map_err(CliError::io("write", &args.out))?;
        let membership = membership::save_beside(session, &proof).await;
        let exit = report(session, args, &proof, &summary)?;
        if let Some(file) = membership {
            session
                .output
                .hint(&format!("send {} too, because the cluster's members have changed", file.display()));
        }
        Ok(exit)
    })
}

fn report(session: &Session, args: &Args, proof: &Path, summary: &Summary) -> Result<Exit, CliError> {
    let output = session.output;
    range::show(output, (&args.out, proof), summary, "exported", "")?;
    if let Some(ledger) = summary.unended_ledger() {
        output.warn(&format!(
            "ledger {ledger} was only just rotated, so its end is not proven yet, and the range is open; export it again \
             in two minutes"
        ));
    } else if summary.is_rotation_unknown {
        output.warn(
            "without _system, nothing shows that the idle ledger was not rotated, so the range is complete only up to its last commit; \
             export it from the cluster, with a policy that lists _system and a role that can read it",
        );
    } else if summary.end == End::Open && args.times.until.is_some() {
        output.warn(
            "--until has not passed yet, or only just: the range is open, and more may be committed in it; for a closed \
             range, export it again two minutes after its end",
        );
    }
    if summary.rows == 0 && !summary.streams.is_all() {
        output.warn(&format!("the range has no event of {}", summary.streams));
    }
    let policy = match &summary.trail {
        Some(trail) => trail.name.clone(),
        None => text::shell_word(&session.ledger_name).to_string(),
    };
    output.hint(&format!(
        "send both files; the auditor also needs the policy, from a source that they trust: `quorate policy export --ledger {policy}`"
    ));
    Ok(Exit::Done)
}

fn begin(path: &Path, overwrite: bool) -> Result<Draft, CliError> {
    let existing = path.metadata().ok();
    let name = path
        .file_name()
        .filter(|_| path != Path::new("-") && existing.as_ref().is_none_or(|it| it.is_file()));
    let name = name.ok_or_else(|| {
        CliError::usage(format!("{} is not a regular file", path.display()), "name a file, such as march.csv")
    })?;
    if existing.is_some() && !overwrite {
        return Err(CliError::usage(
            format!("{} exists", path.display()),
            "choose another name, or add --overwrite",
        ));
    }
    let directory = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    let target =
        path.canonicalize().or_else(|_| directory.canonicalize().map(|directory| directory.join(name)));
    target.and_then(|target| Draft::new(&target, Readers::Owner)).map_err(CliError::io("write", path))
}
