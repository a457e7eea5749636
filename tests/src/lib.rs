//! What the whole-cluster tests share: a harness that runs real nodes, an oracle that recomputes everything, and the rules of this
//! repository.
//!
//! ```text
//! cluster, members, clients     nodes as real processes; how they join; who asks them
//! shell, process, drill         commands as a person types them, and as the manual has them
//! folder, disk, strace          files; disks that fill up or lose power; system calls that fail
//! clock, skew                   time, and clocks that are wrong
//! writer, audit, oracle         writes that have to be found again, and everything recomputed from what anybody can read
//! witness, http, go, python     what is not ours: an outside witness, plain HTTP, tools in Go, libraries in Python
//! provider                      an identity provider in JavaScript
//! life                          all that happens to a cluster, with a million keys
//! rotation                      ledgers that are archived and dropped, with flat disk use and memory
//! hostile                       what a cluster must stand, while an honest client writes
//! drills                        what operators do, and whether all that the product says meanwhile is true
//! turn, skip                    which tests run at the same time, and which cannot run here
//! house, import_cycles          rules about source files, packages and licences
//! ```

pub mod audit;
mod clients;
pub mod clock;
pub mod cluster;
pub mod disk;
pub mod drill;
pub mod drills;
pub mod folder;
pub mod go;
pub mod hostile;
pub mod house;
pub mod http;
pub mod import_cycles;
pub mod layers;
pub mod life;
pub mod manual;
pub mod members;
pub mod oracle;
pub mod postgres;
pub mod process;
pub mod provider;
pub mod python;
pub mod rotation;
pub mod shell;
pub mod skew;
pub mod skip;
pub mod strace;
pub mod turn;
pub mod witness;
pub mod writer;
