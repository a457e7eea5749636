//! The context through which other commands find a development cluster.

use std::path::{Path, PathBuf};

use quorate_config::layout::OperatorFiles;
use quorate_context::{Context, ContextError, Contexts};

use crate::folder;

/// The context that is written; with a number after it if that name is taken.
const CONTEXT: &str = "dev";

/// A context that was written for the cluster.
#[derive(Debug)]
pub struct Written {
    pub name: String,
    /// The context that is still the default.
    pub other_default: Option<String>,
}

/// The settings of the operator of the cluster in a folder.
pub fn context_of(folder: &Path, endpoints: Vec<String>) -> Context {
    let files = OperatorFiles::of(folder);
    Context {
        endpoints,
        policy: files.policies.into_iter().map(PathBuf::from).collect(),
        cacert: Some(files.cacert.into()),
        cert: Some(files.cert.into()),
        cert_key: Some(files.cert_key.into()),
        trust_dir: Some(folder.join("trust")),
        ..Context::default()
    }
}

/// Writes the context of the cluster in the folder. It becomes the default, so that commands need no flags, unless the default is
/// another cluster: a chosen one, or one of `quorate dev` that runs.
pub fn write_context(path: &Path, folder: &Path, context: Context) -> Result<Written, ContextError> {
    let mut contexts = Contexts::load(path)?;
    let name = context_name(&contexts, folder);
    let of_same_cluster = contexts.contexts.get(&name).filter(|known| folder_of(known) == Some(folder));
    let context =
        Context { api_key_file: of_same_cluster.and_then(|known| known.api_key_file.clone()), ..context };
    let known = &contexts.contexts;
    let kept =
        contexts.default.take().filter(|default| known.get(default).is_some_and(|old| !is_stopped(old)));
    contexts.contexts.insert(name.clone(), context);
    contexts.default = Some(kept.unwrap_or_else(|| name.clone()));
    contexts.save(path)?;
    let other_default = contexts.default.filter(|default| *default != name);
    Ok(Written { name, other_default })
}

/// The name that the folder's cluster has already, or the first one that is free.
fn context_name(contexts: &Contexts, folder: &Path) -> String {
    let own = contexts.contexts.iter().find(|(_, context)| folder_of(context) == Some(folder));
    if let Some((name, _)) = own {
        return name.clone();
    }
    let numbered = (2_u32..).map(|number| format!("{CONTEXT}-{number}"));
    let mut names = std::iter::once(CONTEXT.to_owned()).chain(numbered);
    let free = names.find(|name| contexts.contexts.get(name).is_none_or(is_stopped));
    free.unwrap_or_else(|| CONTEXT.to_owned())
}

/// The folder of the cluster, if `quorate dev` has written this context.
fn folder_of(context: &Context) -> Option<&Path> {
    let folder = context.trust_dir.as_deref()?.parent()?;
    let is_ours = context.cacert.as_deref() == Some(&folder.join("client/authority.crt"))
        && context.cert.as_deref() == Some(&folder.join("operator/operator.crt"));
    is_ours.then_some(folder)
}

/// Whether the context is of a cluster of `quorate dev` that does not run.
fn is_stopped(context: &Context) -> bool {
    folder_of(context).is_some_and(|folder| !folder::is_in_use(folder))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::Folder;

    /// Writes the context of the cluster in a folder.
    fn written(path: &Path, folder: &Path) -> (String, Option<String>) {
        let Written { name, other_default } =
            write_context(path, folder, context_of(folder, Vec::new())).unwrap();
        (name, other_default)
    }

    #[test]
    fn the_context_becomes_the_default_if_there_is_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        assert_eq!(written(&path, Path::new("/d")), ("dev".to_owned(), None));
        let contexts = Contexts::load(&path).unwrap();
        assert_eq!(contexts.default.as_deref(), Some("dev"));
        assert_eq!(
            contexts.contexts["dev"].policy,
            [PathBuf::from("/d/client/default.policy"), "/d/client/_system.policy".into()]
        );
    }

    #[test]
    fn a_default_that_was_chosen_stays_and_so_do_other_contexts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        let mut contexts = Contexts::default();
        contexts.contexts.insert("prod".to_owned(), Context::default());
        contexts.contexts.insert("dev".to_owned(), Context::default());
        contexts.set_default("prod").unwrap();
        contexts.save(&path).unwrap();
        assert_eq!(written(&path, Path::new("/d")), ("dev-2".to_owned(), Some("prod".to_owned())));
        let contexts = Contexts::load(&path).unwrap();
        assert_eq!(contexts.default.as_deref(), Some("prod"));
        assert_eq!(contexts.contexts.len(), 3);
        assert_eq!(contexts.contexts["dev"], Context::default(), "it is somebody's own");
    }

    #[test]
    fn a_cluster_takes_the_place_of_a_stopped_one_only() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        let [first, second] = ["first", "second"].map(|name| Folder::lock(&dir.path().join(name)).unwrap());
        assert_eq!(written(&path, first.path()), ("dev".to_owned(), None));
        let beside = ("dev-2".to_owned(), Some("dev".to_owned()));
        assert_eq!(written(&path, second.path()), beside);
        assert_eq!(written(&path, first.path()), ("dev".to_owned(), None), "started again");
        drop(first);
        assert_eq!(written(&path, second.path()), ("dev-2".to_owned(), None));
        assert_eq!(written(&path, Path::new("/third")), ("dev".to_owned(), Some("dev-2".to_owned())));
    }
}
