//! Reads the TOML files that configure mirrors.

use std::fs;
use std::path::Path;

use quorate_core::text::restore;
use serde::de::DeserializeOwned;

use super::super::settings::unusable;
use crate::error::ImageError;

pub(super) fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T, ImageError> {
    let bytes = fs::read(path).map_err(|error| unusable(path, error))?;
    let text = restore(&bytes);
    toml::from_slice(&text).map_err(|error| {
        let before = text.iter().take(error.span().map_or(0, |span| span.start));
        let line = before.filter(|byte| **byte == b'\n').count() + 1;
        unusable(path, format!("line {line} is not valid TOML, or has a value that its key does not take"))
    })
}
