//! The steps, and how they are told to people.

use super::state::Id;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// Everything is as desired.
    Done,
    Wait(Wait),
    /// Reserves a new id, and keeps its invitation unless there is one.
    Invite,
    DropInvitation(Id),
    CreateVolume(Id),
    CreatePod(Id),
    /// Evicts a Pod. A later step makes the next one.
    Restart {
        id: Id,
        uid: String,
    },
    TransferLeadership(Id),
    Promote {
        id: Id,
        epoch: u64,
    },
    Replace {
        old: Id,
        new: Id,
        epoch: u64,
    },
    Remove {
        id: Id,
        epoch: u64,
    },
    RecordAddress {
        id: Id,
        epoch: u64,
    },
    /// Deletes the Pod and the certificates of a node that is no member, and labels its volume.
    Retire(Id),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Wait {
    Paused,
    RootsDiffer,
    RootsUnknown,
    NoLeader,
    Change(String),
    Member(Id),
}

impl Step {
    /// The reason and the message of an Event or a condition.
    pub(crate) fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Done => ("Ready", "everything is as specified".into()),
            Self::Wait(wait) => wait.describe(),
            Self::Invite => ("Inviting", "inviting a new member".into()),
            Self::DropInvitation(id) => ("CleaningUp", format!("deleting the invitation of member {id}")),
            Self::CreateVolume(id) => ("CreatingVolume", format!("creating the volume of member {id}")),
            Self::CreatePod(id) => ("Starting", format!("starting member {id}")),
            Self::Restart { id, .. } => ("Restarting", format!("restarting member {id}")),
            Self::TransferLeadership(id) => ("MovingLeader", format!("moving leadership to member {id}")),
            Self::Promote { id, .. } => ("Promoting", format!("making member {id} a voter")),
            Self::Replace { old, new, .. } => {
                ("Replacing", format!("replacing member {old} by member {new}"))
            }
            Self::Remove { id, .. } => ("Removing", format!("removing member {id}")),
            Self::RecordAddress { id, .. } => ("Moving", format!("recording the new address of member {id}")),
            Self::Retire(id) => {
                ("Retiring", format!("deleting the Pod of former member {id}; its volume stays"))
            }
        }
    }
}

impl Wait {
    fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Paused => ("Paused", "nothing is changed while spec.paused is true".into()),
            Self::RootsDiffer => (
                "Halted",
                "the members stay as they are: find the cause (see the condition RootsConsistent), then put the ids of \
                 the fenced members into spec.replace"
                    .into(),
            ),
            Self::RootsUnknown => ("Waiting", "waiting until the roots can be compared: see the condition RootsConsistent".into()),
            Self::NoLeader => ("NoLeader", "the members stay as they are until a leader answers: see status.members".into()),
            Self::Change(change) => ("Waiting", format!("waiting for the membership to settle: {change}")),
            Self::Member(id) => ("Waiting", format!("waiting until member {id} is ready and has caught up")),
        }
    }
}
