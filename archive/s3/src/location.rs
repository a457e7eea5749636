//! The location of an archive, as users write it.

use std::{path::PathBuf, str::FromStr, sync::Arc};

use quorate_archive::{Folder, Storage};

use crate::bucket::{Bucket, BucketError};

/// A directory, or `s3://BUCKET/PREFIX`.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Location {
    #[display("{}", _0.display())]
    Directory(PathBuf),
    /// A part of a bucket.
    #[display("s3://{bucket}/{prefix}")]
    S3 {
        bucket: String,
        /// The common beginning of all object names, without the slash after it.
        prefix: String,
    },
}

impl Location {
    /// Opens the storage. A directory need not exist yet. For a store this reads the settings from the
    /// environment and sends nothing.
    ///
    /// # Errors
    /// [`BucketError`] if the settings do not describe a usable store.
    pub fn open(&self) -> Result<Arc<dyn Storage>, BucketError> {
        self.open_with(|_| {})
    }

    /// The same with a function that receives a message for the user before a wait for the lock.
    ///
    /// # Errors
    /// As [`Location::open`].
    pub fn open_with(
        &self,
        notice: impl Fn(&str) + Send + Sync + 'static,
    ) -> Result<Arc<dyn Storage>, BucketError> {
        Ok(match self {
            Self::Directory(dir) => Arc::new(Folder::new(dir)),
            Self::S3 { bucket, prefix } => Arc::new(Bucket::from_env(bucket, prefix)?.with_notices(notice)),
        })
    }
}

impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some(rest) = text.strip_prefix("s3://") else {
            return match text.split_once("://") {
                Some((scheme, _)) => {
                    Err(format!("{scheme}:// is not known here: give a directory, or s3://BUCKET/PREFIX"))
                }
                None if text.is_empty() => Err("give a directory, or s3://BUCKET/PREFIX".to_owned()),
                None => Ok(Self::Directory(PathBuf::from(text))),
            };
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix = prefix.trim_end_matches('/');
        let well_formed = prefix.split('/').all(|part| !["", ".", ".."].contains(&part));
        if bucket.is_empty() || prefix.is_empty() || !well_formed {
            return Err(
                "give s3://BUCKET/PREFIX: a backup or an archived ledger has a prefix of its own, without empty parts".to_owned()
            );
        }
        Ok(Self::S3 { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_read_as_they_are_written() {
        for text in ["/backup/prod", "prod", "s3://bucket/prod", "s3://bucket/a/b"] {
            assert_eq!(text.parse::<Location>().map(|location| location.to_string()), Ok(text.to_owned()));
        }
        assert_eq!(
            "s3://bucket/prod/".parse(),
            Ok(Location::S3 { bucket: "bucket".to_owned(), prefix: "prod".to_owned() })
        );
        for text in ["", "s3://", "s3://bucket", "s3://bucket/", "s3:///prod", "s3://b/a//c", "s3://b/../c"] {
            assert!(text.parse::<Location>().is_err(), "{text}");
        }
        assert!("gs://bucket/prod".parse::<Location>().is_err_and(|error| error.contains("gs://")));
    }
}
