/** What reads return. Everything here was verified, unless its comment says otherwise. */

/** A trust policy: whose signatures count. */
export interface Policy {
  /** As a file for `quorate --policy`. */
  text: string
  fingerprint: string
  cluster: string
  /** The ledgers whose keys it lists. Those of others are looked up in `_system`. */
  ledgers: string[]
  nodes: number[]
  /** The fewest cosignatures that satisfy it. */
  threshold: number
}

/** A set of nodes that cosign, with the policy for it. */
export interface Epoch {
  epoch: number
  policy: Policy
}

/** A ledger's size and root, signed by a quorum of the policy. */
export interface Checkpoint {
  origin: string
  size: number
  root: string
  /** Since when a whole quorum has signed; `null` if the policy asks for no cosignature. */
  time: Date | null
  cosigners: { name: string; time: Date }[]
  note: string
}

/** Whether a value was erased, and by which transaction. */
export interface Erasure {
  /** The log index of the transaction that erased the value. */
  erasedBy: number | null
  /** Whether that happened after the ledger was rotated. `erasedBy` is then a log index of the trail's control ledger. */
  erasedInTrail: boolean
}

/** What a key holds. */
export interface Entry extends Erasure {
  key: Uint8Array
  state: 'present' | 'never written' | 'deleted' | 'expired' | 'erased'
  value: Uint8Array | null
  /** The log index of its newest write. */
  index: number | null
  revision: number | null
}

/** One write in the history of a key. */
export interface Revision extends Erasure {
  index: number
  revision: number
  time: Date
  kind: 'put' | 'delete'
  value: Uint8Array | null
}

export interface Operation {
  kind: 'put' | 'delete' | 'erase'
  key: Uint8Array
  revision: number
  /** `null` if it is not shown, which does not prove that it was erased. */
  value: Uint8Array | null
}

export interface Transaction {
  index: number
  time: Date
  /** Without `signedBy`, this is what the leader of that time reported. */
  author: string | null
  /** The id of the key with which the author signed. */
  signedBy: string | null
  /** Whether the author's credential was declared unsigned. Such an author does not count for `authors`. */
  declaredUnsigned: boolean
  operations: Operation[]
}

/** A page of a listing. Nothing is missing in it, or between it and the one before. */
export interface Page<T> {
  items: T[]
  last: boolean
  checkpoint: Checkpoint
}

/** What an answer is proven by. */
export interface Proof {
  checkpoint: Checkpoint
  /** The file for `quorate verify --receipt`; `null` for a value that was erased. */
  receipt: string | null
  /** The file for its `--policy`. */
  policy: string
  /** Keep this beside the receipt, so that an earlier policy verifies it. `null` unless the relay has proven a membership change. */
  membership: MembershipFile | null
}

/** The proofs of a cluster's membership changes (docs/ranges.md). */
export interface MembershipFile {
  /** The file name under which verifiers look for it. */
  name: string
  contents: Uint8Array
}

/** What a receipt proves: a transaction, or what keys held at its checkpoint. */
export interface Receipt extends Proof {
  ledger: string
  transaction: Transaction | null
  entries: Entry[]
  /**
   * If the receipt was verified for a SHA-256 and shows the value of that key: what that record said. It is `unknown`, with a
   * reason, unless the author of a trusted record could approve. It says nothing about components or later writes.
   */
  recorded: { status: Status; reason: string } | null
  /** If former members signed `checkpoint`: the certified checkpoint that extends it. `checkpoint` then has no cosigners and no time. */
  anchor: Checkpoint | null
}

/**
 * The status of an artifact, in the words of `quorate authenticate` (docs/notarizing.md). Only `trusted` permits its use.
 * `invalid`: a value about it cannot be read. `other_author`: it lacks an approval that the check requires.
 */
export type Status = 'trusted' | 'untrusted' | 'unsupported' | 'unknown' | 'invalid' | 'other_author'

/** A record or a version range that withdraws trust from an artifact or from one of its components. Its texts quote the ledger. */
export interface Cause {
  /** The name of the component; `null` for the artifact itself. */
  component: string | null
  /** The package URL or `hash:HEX` under which it applies. That can be a source package. */
  identity: string
  /** The id of the advisory and its range; `null` for the record of one version or digest. */
  advisory: string | null
  range: string | null
  status: 'untrusted' | 'unsupported' | 'invalid'
  /** The reason that its author gave; may be empty. */
  reason: string
  /** The transaction that recorded it. */
  index: number | null
  /** Whether the range applies only because something about the package is unknown. */
  incomparable: boolean
  /** What is unknown, such as "its version cannot be compared". */
  doubt: string | null
  /** If there is one, the advisory does not count against this artifact until it expires. */
  exception: { expires: Date; reason: string; index: number } | null
}

/** Versions of one package that an advisory withdraws. Its texts quote the ledger. */
export interface AdvisoryRange {
  advisory: string
  /** A package URL with the range in place of its version. */
  range: string
  status: 'untrusted' | 'unsupported'
  /** May be empty. */
  reason: string
  /** The transaction that stated it. */
  index: number
  /** The transaction that lifted it; `null` if it is in force. */
  liftedAt: number | null
  /** Whether the query names a version that is certainly outside the range. */
  excludes: boolean
}

export interface RangePage extends Page<AdvisoryRange> {
  /** The values that state no range, by key. Unless it is retracted, an erased or malformed one makes its packages invalid. */
  skipped: { slot: string; index: number }[]
  /** How many keys the search has covered so far. A key holds the ranges of one package name. */
  searched: number
  /** False if only an advisory's index was read. */
  isExhaustive: boolean
  /** Whether the pages list the newest first. Beyond 10,000 keys, only each part of that size is in order. */
  isSorted: boolean
}

/** An artifact or a package version whose own record withdraws it. Its texts quote the ledger. */
export interface Withdrawal {
  /** A package URL, or `hash:HEX`. */
  identity: string
  /** The name in the record; `null` if that was removed, which lifts nothing. */
  name: string | null
  /** What the record says. `Ledger.check` may find a more severe status. */
  status: Cause['status']
  /** May be empty. */
  reason: string
  index: number | null
}

/** The decision from which the status follows. */
export interface GateDecision {
  /** Whether the status is `trusted`. */
  passes: boolean
  /** The most severe comes first. */
  refusals: Refusal[]
}

/** One reason to refuse an artifact. Its texts quote the ledger. */
export interface Refusal {
  /** The rule that is broken, such as `untrusted`, `components` or `restore` (docs/reference/gate-policy.md). */
  rule: string
  reason: string
  /** What to do about it. */
  next: string
  /** The id of the advisory, if one of its version ranges is the cause. */
  advisory: string | null
  /** The package URL or `hash:HEX` under which a component is withdrawn, if that is the cause. */
  component: string | null
  /** The SBOMs, with their authors, and the components that lead from the artifact to the cause. `reason` ends with it too. */
  path: string | null
}

/** A file that the ledger stores in parts. */
export interface StoredFile {
  sha256: string
  size: number
}

/** A replica, as the relay names it. Not verified. */
export interface Replica {
  endpoint: string
  node: number | null
}

/** What a replica says about itself. Not verified. */
export interface ReplicaStatus {
  node: number
  role: string
  term: number
  version: string
  committed: number
  applied: number
  evidenceFiles: number
  problem: string
  ledgers: { name: string; size: number; certifiedSize: number; frozen: boolean }[]
}
