//! Selects the routes to a repository.

use std::fs;
use std::path::PathBuf;

use super::super::reference::RegistryImage;
use super::super::route::Route;
use super::super::settings::unusable;
use super::{hosts, registries_conf};
use crate::error::ImageError;

/// The routes in order of preference. Each path is a directory of `hosts.toml` files or a `registries.conf`, and the first that
/// configures the repository decides.
pub(in super::super) fn routes(paths: &[PathBuf], image: &RegistryImage) -> Result<Vec<Route>, ImageError> {
    for path in paths {
        let is_directory = fs::metadata(path).map_err(|error| unusable(path, error))?.is_dir();
        let found =
            if is_directory { hosts::routes(path, image)? } else { registries_conf::routes(path, image)? };
        if let Some(routes) = found {
            return Ok(routes);
        }
    }
    Ok(vec![Route::direct(image)])
}
