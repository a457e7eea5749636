//! The arguments of `quorate import qldb`.

use quorate_client::Hash;
use quorate_import::qldb::{self, Location};

/// Import every revision in a journal that Amazon QLDB exported in Ion, and recompute its hashes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
For S3 the settings are those of Amazon's tools: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
AWS_DEFAULT_REGION, AWS_ENDPOINT_URL.")]
pub(super) struct Args {
    /// The folder of the export, or s3://BUCKET/PREFIX
    #[arg(value_name = "EXPORT", value_parser = parse_location)]
    export: Location,

    /// A digest of the ledger that you saved, after the sequenceNo of its tip: the export must hash to it
    #[arg(long, value_name = "BLOCK:BASE64", value_parser = parse_digest)]
    digest: Option<(u64, Hash)>,

    /// Store documents as Ion text, which loses nothing, or as JSON
    #[arg(long, value_name = "FORMAT", default_value = "ion")]
    values: Values,
}

/// Unlike a backup, an export may be at the top of its bucket.
fn parse_location(text: &str) -> Result<Location, &'static str> {
    match text.trim_end_matches('/').strip_prefix("s3://") {
        Some(bucket) if !bucket.contains('/') => {
            Ok(Location::S3 { bucket: bucket.to_owned(), prefix: String::new() })
        }
        _ => text.parse().map_err(|_| "give a folder, or s3://BUCKET/PREFIX"),
    }
}

fn parse_digest(text: &str) -> Result<(u64, Hash), &'static str> {
    let digest =
        text.split_once(':').and_then(|(block, hash)| block.parse().ok().zip(Hash::from_base64(hash).ok()));
    digest.ok_or("give the sequenceNo of the digest's tip address, a colon, and the digest in base64")
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Values {
    Ion,
    Json,
}

impl Args {
    pub(super) fn options(&self) -> qldb::Options {
        let values = match self.values {
            Values::Ion => qldb::Values::Ion,
            Values::Json => qldb::Values::Json,
        };
        qldb::Options { export: self.export.clone(), digest: self.digest, values }
    }
}
