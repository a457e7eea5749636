//! The controller of QuorateClusters. Each round ([`reconcile`]) observes, takes one step of the [plan](crate::plan), and
//! reports.
//!
//! Contract: all that a round needs is in Kubernetes or in the cluster, so the operator may be killed anywhere.

mod access;
mod certificates;
pub(crate) mod connection;
mod found;
mod hardening;
mod images;
mod inventory;
mod observe;
pub(crate) mod platform;
pub(crate) mod reconcile;
mod recovery;
mod report;
mod roots;
mod rotation;
mod spread;
mod steps;
mod upkeep;
