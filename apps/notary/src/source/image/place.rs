//! Where an image is, as it is named on the command line.

use std::fs::File;
use std::io;
use std::path::Path;

use quorate_client::files::FileError;

use super::blobs::Blobs;
use super::daemon::Daemon;
use super::manifests::images;
use crate::artifact::Artifact;
use crate::error::{Error, ImageError};

/// The location of container images. [`Source::parse`](crate::Source::parse) creates it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImagePlace {
    written: String,
    /// `None`: a layout or an archive.
    daemon: Option<Daemon>,
    /// What follows the scheme.
    reference: String,
}

impl ImagePlace {
    /// `None` if the argument names something else than an image.
    pub(crate) fn parse(argument: &str) -> Option<Self> {
        let (scheme, reference) = argument.split_once("://")?;
        let daemon = match scheme {
            "docker" => Some(Daemon::Docker),
            "podman" => Some(Daemon::Podman),
            "oci" => None,
            _ => return None,
        };
        Some(Self { written: argument.to_owned(), daemon, reference: reference.to_owned() })
    }

    /// The images there: at least one, and one for each platform.
    pub(crate) fn read(&self) -> Result<Vec<Artifact>, Error> {
        if let Some(daemon) = self.daemon {
            return Ok(images(&self.written, daemon.export(&self.reference)?, None)?);
        }
        let (path, wanted) = split_tag(&self.reference);
        let blobs = match path {
            "-" => Blobs::of_archive(io::stdin().lock()),
            _ if Path::new(path).is_dir() => Ok(Blobs::of_folder(path.as_ref())),
            _ => Blobs::of_archive(File::open(path).map_err(FileError::io("open", path))?),
        };
        let blobs = blobs.map_err(|source| ImageError::Archive { place: self.written.clone(), source })?;
        Ok(images(&self.written, blobs, wanted)?)
    }
}

/// Tells the path from a tag or a digest. Both may hold `:` and `@`, so the path is the longest that exists.
fn split_tag(text: &str) -> (&str, Option<&str>) {
    let splits = text.rmatch_indices([':', '@']).map(|(at, _)| (&text[..at], Some(&text[at + 1..])));
    let mut readings = std::iter::once((text, None)).chain(splits);
    readings.find(|(path, _)| *path == "-" || Path::new(path).exists()).unwrap_or((text, None))
}
