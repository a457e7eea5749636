//! The folder of a development cluster: locked while in use, made once, deleted only on demand.
//!
//! Files are made in `.making` and moved out of it; it is removed last. If it is there at the start, that was
//! interrupted before any node ran, so nothing is lost by starting over.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use quorate_base::time::clock;
use quorate_client::files::{FileError, create_directory};
use quorate_config::NodeConfig;
use quorate_config::cluster::{Cluster, SettingsFile};
use quorate_config::provision::{
    CLUSTER_FILE, CONFIG_FILE, DEVELOPMENT_NAME, NodePlan, OPERATOR, Plan, RECOVERY, provision,
    provision_unhardened,
};

use crate::error::DevError;
use crate::node::DevNode;
use crate::ports::{Claims, NodePorts};

/// Present in every folder that belongs to `quorate dev`, and locked while it runs.
const LOCK: &str = "dev.lock";
/// Where files are before they are complete.
const MAKING: &str = ".making";
/// The directory of the Sigstore log's files.
/// `--fresh` deletes it, so its name differs from the one that the manual uses for a real log.
pub const SIGSTORE: &str = "dev-log";
const DEFAULT_NODES: u16 = 3;
const MAX_NODES: u16 = 9;

/// A folder that is in use by this process.
pub struct Folder {
    path: PathBuf,
    /// The lock is released when the process ends, however it ends.
    _lock: File,
    ports: Claims,
}

/// What is asked for in a new cluster.
#[derive(Debug, Clone, Copy)]
pub struct NewCluster {
    /// `None`: as many nodes as there are, or three.
    pub nodes: Option<u16>,
    /// 0: any free ports.
    pub base_port: u16,
    pub hardened: bool,
}

impl Folder {
    /// Locks the folder, which is made if it does not exist.
    pub fn lock(path: &Path) -> Result<Self, DevError> {
        create_directory(path)?;
        let path = path.canonicalize().map_err(FileError::io("use directory", path))?;
        let file = path.join(LOCK);
        let lock = quorate_base::files::options(quorate_base::files::Readers::Owner).read(true).open(&file);
        let mut lock = lock.map_err(FileError::io("open", &file))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(in_use(&path, &file)),
            Err(TryLockError::Error(error)) => return Err(FileError::io("lock", &file)(error).into()),
        }
        let mut note = || -> io::Result<()> {
            lock.set_len(0)?;
            writeln!(lock, "{}", std::process::id())
        };
        note().map_err(FileError::io("write", &file))?;
        Ok(Self { path, _lock: lock, ports: Claims::default() })
    }

    /// Its absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Deletes the cluster in it, with its data and keys. Anything else in the folder stays.
    pub fn clear(&self) -> Result<(), FileError> {
        // The name is common, so a directory without the key is not ours.
        let recovery = self.path.join(RECOVERY);
        if recovery.join(RECOVERY).with_extension("key").exists() {
            fs::remove_dir_all(&recovery).map_err(FileError::io("remove", &recovery))?;
        }
        let entries = fs::read_dir(&self.path).map_err(FileError::io("list", &self.path))?;
        for entry in entries {
            let entry = entry.map_err(FileError::io("list", &self.path))?;
            if entry.file_name().to_str().is_some_and(is_ours) {
                fs::remove_dir_all(entry.path()).map_err(FileError::io("remove", entry.path()))?;
            }
        }
        Ok(())
    }

    /// The nodes of the cluster in the folder, which is made if there is none.
    pub fn nodes(&mut self, new: NewCluster) -> Result<Vec<DevNode>, DevError> {
        if self.path.join(MAKING).exists() {
            self.clear()?;
        }
        if !self.path.join("node-1").exists() {
            self.make(new)?;
        }
        let nodes = self.known_nodes()?;
        if new.hardened {
            self.check_hardened()?;
        }
        let port = format!(":{}", new.base_port);
        if let Some(first) =
            nodes.first().filter(|first| new.base_port != 0 && !first.client.ends_with(&port))
        {
            return Err(DevError::invalid(
                format!(
                    "--base-port {}: the cluster in {} listens on {}",
                    new.base_port,
                    self.path.display(),
                    first.client
                ),
                "omit --base-port to resume it; --fresh deletes it and creates a new one; --dir creates one elsewhere",
            ));
        }
        match new.nodes {
            Some(wanted) if usize::from(wanted) != nodes.len() => Err(DevError::invalid(
                format!("--nodes {wanted}: the cluster in {} has {}", self.path.display(), nodes.len()),
                "omit --nodes to resume it; --fresh deletes it and creates a new one; --dir creates one elsewhere",
            )),
            _ => Ok(nodes),
        }
    }

    fn check_hardened(&self) -> Result<(), DevError> {
        let cluster =
            Cluster::load(&self.path.join("node-1").join(CLUSTER_FILE)).map_err(DevError::failed)?;
        if cluster.hardening.is_some() {
            return Ok(());
        }
        Err(DevError::invalid(
            format!("--hardened: the cluster in {} was created without it", self.path.display()),
            "omit --hardened to resume it, and see `quorate hardening --help`; --fresh deletes it and creates a new one",
        ))
    }

    fn make(&mut self, new: NewCluster) -> Result<(), DevError> {
        let count = new.nodes.unwrap_or(DEFAULT_NODES);
        if !(1..=MAX_NODES).contains(&count) {
            return Err(DevError::invalid(
                format!("--nodes {count}: a cluster has 1 to {MAX_NODES}"),
                "most clusters have three nodes",
            ));
        }
        let ports = self.ports.choose(new.base_port, count)?;
        let plan = Plan {
            name: DEVELOPMENT_NAME.to_owned(),
            nodes: (1..).zip(ports).map(|(id, ports)| node_plan(id, ports)).collect(),
            data_dir: "data".into(),
            settings: SettingsFile::default(),
            // Only programs of this machine reach the ports.
            open: true,
        };
        let making = self.path.join(MAKING);
        let provision = if new.hardened { provision } else { provision_unhardened };
        provision(&plan, &making, clock::now()).map_err(DevError::failed)?;
        let entries = fs::read_dir(&making).map_err(FileError::io("list", &making))?;
        for entry in entries {
            let entry = entry.map_err(FileError::io("list", &making))?;
            quorate_base::files::rename(&entry.path(), &self.path.join(entry.file_name()))
                .map_err(FileError::io("move", entry.path()))?;
        }
        Ok(fs::remove_dir(&making).map_err(FileError::io("remove", &making))?)
    }

    fn known_nodes(&mut self) -> Result<Vec<DevNode>, DevError> {
        let folders = (1..=MAX_NODES).map(|id| self.path.join(format!("node-{id}")));
        folders
            .take_while(|folder| folder.exists())
            .map(|folder| known_node(&folder, &mut self.ports))
            .collect()
    }
}

/// Whether a file in the folder belongs to the cluster.
fn is_ours(name: &str) -> bool {
    let is_node = name.strip_prefix("node-").is_some_and(|id| id.parse::<u16>().is_ok());
    is_node || ["authority", "client", OPERATOR, "trust", SIGSTORE, MAKING].contains(&name)
}

/// Whether a cluster runs in the folder. One that is there without a lock file is not of `quorate dev`, so nobody can tell.
pub(crate) fn is_in_use(path: &Path) -> bool {
    match File::open(path.join(LOCK)) {
        Ok(lock) => matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)),
        Err(_) => path.exists(),
    }
}

fn in_use(path: &Path, lock: &Path) -> DevError {
    let owner = fs::read_to_string(lock).unwrap_or_default();
    DevError::invalid(
        format!("the cluster in {} is running already (process {})", path.display(), owner.trim()),
        "use it from any terminal, stop it with Ctrl-C in its own, or start another one with --dir",
    )
}

fn node_plan(id: u64, [client_port, peer_port, http_port]: NodePorts) -> NodePlan {
    let listen = IpAddr::V4(Ipv4Addr::LOCALHOST);
    NodePlan { id, host: listen.to_string(), listen, client_port, peer_port, http_port }
}

fn known_node(folder: &Path, ports: &mut Claims) -> Result<DevNode, DevError> {
    let advice = "correct it, or start over with `quorate dev --fresh`, which deletes the data";
    let path = folder.join(CONFIG_FILE);
    let config = NodeConfig::load(&path).map_err(|error| DevError::invalid(error, advice))?;
    let cluster =
        Cluster::load(&config.node.cluster_file).map_err(|error| DevError::invalid(error, advice))?;
    ports.keep([config.listen.client, config.listen.peer, config.listen.http].map(|address| address.port()));
    let id = config.node.id;
    let member = cluster.members.values().find(|member| member.id.get() == id);
    let client = member.map_or_else(|| config.listen.client.to_string(), |member| member.client.clone());
    Ok(DevNode {
        id,
        client,
        http: config.listen.http.to_string(),
        config: path,
        data_dir: config.node.data_dir,
        log: folder.join("quorate.log"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULT: NewCluster = NewCluster { nodes: None, base_port: 0, hardened: false };

    fn clients(nodes: &[DevNode]) -> Vec<&str> {
        nodes.iter().map(|node| node.client.as_str()).collect()
    }

    #[test]
    fn what_is_made_once_is_kept_and_fresh_makes_another() {
        let dir = tempfile::tempdir().unwrap();
        let mut folder = Folder::lock(&dir.path().join("dev")).unwrap();
        let nodes = folder.nodes(DEFAULT).unwrap();
        assert_eq!(nodes.len(), 3);
        assert!(nodes.iter().all(|node| node.config.is_absolute() && node.config.is_file()));
        assert_eq!(clients(&folder.nodes(DEFAULT).unwrap()), clients(&nodes));
        let cluster =
            |folder: &Folder| fs::read_to_string(folder.path().join("node-1/cluster.toml")).unwrap();
        let before = cluster(&folder);
        folder.clear().unwrap();
        assert_eq!(folder.nodes(NewCluster { nodes: Some(1), ..DEFAULT }).unwrap().len(), 1);
        assert_ne!(cluster(&folder), before);
    }

    #[test]
    fn another_number_of_nodes_is_not_made_up() {
        let dir = tempfile::tempdir().unwrap();
        let mut folder = Folder::lock(dir.path()).unwrap();
        for wrong in [0, 10] {
            let error = folder.nodes(NewCluster { nodes: Some(wrong), ..DEFAULT }).unwrap_err().to_string();
            assert!(error.contains("--nodes"), "{error}");
        }
        folder.nodes(DEFAULT).unwrap();
        let error = folder.nodes(NewCluster { nodes: Some(5), ..DEFAULT }).unwrap_err().to_string();
        assert!(error.contains("--nodes 5") && error.contains("has 3"), "{error}");
    }

    #[test]
    fn hardened_is_never_silently_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let mut folder = Folder::lock(dir.path()).unwrap();
        let hardened = NewCluster { hardened: true, ..DEFAULT };
        for new in [hardened, DEFAULT, hardened] {
            folder.nodes(new).unwrap();
        }
        folder.clear().unwrap();
        assert!(!dir.path().join(RECOVERY).exists());
        folder.nodes(DEFAULT).unwrap();
        let error = folder.nodes(hardened).unwrap_err().to_string();
        assert!(error.contains("--hardened"), "{error}");
    }

    #[test]
    fn a_making_that_was_interrupted_is_done_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut folder = Folder::lock(dir.path()).unwrap();
        fs::create_dir_all(dir.path().join(MAKING).join("node-2")).unwrap();
        fs::create_dir_all(dir.path().join("node-1")).unwrap();
        assert_eq!(folder.nodes(DEFAULT).unwrap().len(), 3);
        assert!(!dir.path().join(MAKING).exists());
    }

    #[test]
    fn a_folder_is_used_by_one_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::lock(dir.path()).unwrap();
        let error = Folder::lock(dir.path()).map(drop).unwrap_err().to_string();
        assert!(
            error.contains("running already") && error.contains(&std::process::id().to_string()),
            "{error}"
        );
        drop(folder);
        assert!(Folder::lock(dir.path()).is_ok());
    }

    #[test]
    fn fresh_leaves_what_is_not_its_own() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("node-notes")).unwrap();
        fs::write(dir.path().join("thesis.txt"), "years of work").unwrap();
        let mut folder = Folder::lock(dir.path()).unwrap();
        folder.nodes(DEFAULT).unwrap();
        folder.clear().unwrap();
        assert!(dir.path().join("node-notes").exists() && dir.path().join("thesis.txt").exists());
        assert!(!dir.path().join("node-1").exists() && !dir.path().join("authority").exists());
    }
}
