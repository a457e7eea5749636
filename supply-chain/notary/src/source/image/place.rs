//! Where an image is, as it is named on the command line.

use std::fs::File;
use std::io;
use std::path::Path;

use quorate_client::files::FileError;
use quorate_verdict::{Artifact, Identity};

use super::blobs::Blobs;
use super::daemon::{Daemon, Export};
use super::{layout, registry};
use crate::error::{Error, ImageError};
use crate::source::digest::outside_runtime;

/// The location of container images. [`Source::parse`](crate::Source::parse) creates it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImagePlace {
    written: String,
    scheme: Scheme,
    /// What follows the scheme.
    reference: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scheme {
    /// A layout or an archive.
    Files,
    Daemon(Daemon),
    Registry,
}

impl ImagePlace {
    /// `None` if the argument names something else than an image.
    pub(crate) fn parse(argument: &str) -> Option<Self> {
        let (scheme, reference) = argument.split_once("://")?;
        let scheme = match scheme {
            "docker" => Scheme::Daemon(Daemon::Docker),
            "podman" => Scheme::Daemon(Daemon::Podman),
            "oci" => Scheme::Files,
            "registry" => Scheme::Registry,
            _ => return None,
        };
        Some(Self { written: argument.to_owned(), scheme, reference: reference.to_owned() })
    }

    /// The images there: at least one, and one for each platform.
    pub(crate) fn read(&self) -> Result<Vec<Artifact>, Error> {
        match self.scheme {
            Scheme::Files => self.read_files(),
            Scheme::Daemon(daemon) => Ok(outside_runtime(|| self.read_daemon(daemon))?),
            Scheme::Registry => {
                let settings = registry::Settings::from_environment();
                Ok(outside_runtime(|| registry::read(&self.written, &self.reference, settings))?)
            }
        }
    }

    fn read_daemon(&self, daemon: Daemon) -> Result<Vec<Artifact>, ImageError> {
        let Export { blobs, digests } = daemon.export(&self.reference)?;
        let mut images = layout::read(&self.written, blobs, None)?;
        for image in &mut images {
            let others = digests.iter().filter(|digest| **digest != image.sha256);
            image.aliases.extend(others.copied().map(Identity::Digest));
            image.aliases.sort();
            image.aliases.dedup();
        }
        Ok(images)
    }

    fn read_files(&self) -> Result<Vec<Artifact>, Error> {
        let (path, wanted) = split_tag(&self.reference);
        let blobs = match path {
            "-" => Blobs::of_archive(io::stdin().lock()),
            _ if Path::new(path).is_dir() => Ok(Blobs::of_folder(path.as_ref())),
            _ => Blobs::of_archive(File::open(path).map_err(FileError::io("open", path))?),
        };
        let blobs = blobs.map_err(|source| ImageError::Archive { place: self.written.clone(), source })?;
        Ok(layout::read(&self.written, blobs, wanted)?)
    }
}

/// Tells the path from a tag or a digest. Both may hold `:` and `@`, so the path is the longest that exists.
fn split_tag(text: &str) -> (&str, Option<&str>) {
    let splits = text.rmatch_indices([':', '@']).map(|(at, _)| (&text[..at], Some(&text[at + 1..])));
    let mut readings = std::iter::once((text, None)).chain(splits);
    readings.find(|(path, _)| *path == "-" || Path::new(path).exists()).unwrap_or((text, None))
}
