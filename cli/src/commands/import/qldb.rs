//! The arguments of `quorate import qldb`.

use quorate_client::Hash;
use quorate_import::qldb::{self, Location, Values};

use crate::args::one_of;

/// Import every revision from an Amazon QLDB journal export, recomputing its hashes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
S3 access is configured as for the AWS CLI, such as with AWS_PROFILE, or with AWS_ACCESS_KEY_ID
and AWS_SECRET_ACCESS_KEY.")]
pub(super) struct Args {
    /// Location of the export: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "EXPORT", value_parser = parse_location)]
    export: Location,

    /// Previously saved ledger digest that the export must match, prefixed with the sequenceNo of its tip
    #[arg(long, value_name = "BLOCK:BASE64", value_parser = parse_digest)]
    digest: Option<(u64, Hash)>,

    /// Store documents as Ion text (lossless) or as JSON
    #[arg(long, value_name = "FORMAT", default_value = "ion", value_parser = one_of(&[("ion", Values::Ion), ("json", Values::Json)]))]
    values: Values,

    /// Also import blocks that were exported as JSON, whose documents cannot be checked against QLDB's hashes
    #[arg(long)]
    allow_unverified: bool,

    /// Exit with code 0 although the export may be incomplete
    #[arg(long)]
    pub(super) allow_partial: bool,
}

/// Unlike a backup, an export may be at the top of its bucket.
fn parse_location(text: &str) -> Result<Location, &'static str> {
    match text.trim_end_matches('/').strip_prefix("s3://") {
        Some(bucket) if !bucket.contains('/') => {
            Ok(Location::S3 { bucket: bucket.to_owned(), prefix: String::new() })
        }
        _ => text.parse().map_err(|_| "give a directory, or s3://BUCKET/PREFIX"),
    }
}

fn parse_digest(text: &str) -> Result<(u64, Hash), &'static str> {
    let digest =
        text.split_once(':').and_then(|(block, hash)| block.parse().ok().zip(Hash::from_base64(hash).ok()));
    digest.ok_or("give the sequenceNo of the digest's tip address, a colon, and the digest in base64")
}

impl Args {
    pub(super) fn options(&self) -> qldb::Options {
        qldb::Options {
            export: self.export.clone(),
            digest: self.digest,
            values: self.values,
            allow_unverified: self.allow_unverified,
        }
    }
}
