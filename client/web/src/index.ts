/** The package quorate-web: docs/web.md. */

export type { Bytes } from './bytes.js'
export { Client } from './client.js'
export type { Comparison, ReplicaView } from './compare.js'
export { type ErrorKind, QuorateError } from './error.js'
export type { RangeQuery } from './incidents.js'
export type { CheckOptions, Ledger, Verdict } from './ledger.js'
export { type ArtifactRecord, recordOf } from './record.js'
export type { Hit, Hits, Query } from './search.js'
export type { Options } from './session.js'
export type * from './types.js'
export { sha256, useWasm } from './verifier.js'
