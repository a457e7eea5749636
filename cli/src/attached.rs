//! Fetches the signatures and attestations of an image, for arguments that take `registry://IMAGE` in place of a file.

use std::path::Path;

use quorate_notary::{Attachments, Error, Registries, RegistryImage};

use crate::error::CliError;
use crate::output::text;
use crate::session::Session;

/// Returns `None` if the argument names a file.
pub(crate) fn image_in(argument: &Path) -> Result<Option<RegistryImage>, CliError> {
    let reference = argument.to_str().and_then(|text| text.strip_prefix("registry://"));
    Ok(reference.map(RegistryImage::parse).transpose().map_err(Error::from)?)
}

/// Warns about each attachment that cannot be read.
pub(crate) async fn fetch(session: &Session, image: &RegistryImage) -> Result<Attachments, CliError> {
    let attachments = Registries::from_environment().attachments(image, &[]).await?;
    for unread in &attachments.unread {
        warn_skipped(session, image, &unread.origin, &unread.reason);
    }
    Ok(attachments)
}

pub(crate) fn warn_skipped(session: &Session, image: &RegistryImage, origin: &str, reason: &str) {
    session.output.warn(&text::line(&format!("{image}: skipped {origin}: {reason}")));
}
