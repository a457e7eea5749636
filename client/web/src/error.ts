/** The one error that this package throws. */

import type { Replica } from './types.js'

/** If replicas fail in different ways, the first of these is reported. */
export const KINDS = ['unverified', 'policy', 'stale', 'denied', 'rotated', 'not found', 'input', 'unavailable'] as const

export type ErrorKind = (typeof KINDS)[number]

export class QuorateError extends Error {
  override readonly name = 'QuorateError'
  /** Whose answer it was. */
  replica: Replica | null = null
  /**
   * If a receipt is `unverified` only because neither the policy nor a membership file names the nodes that signed it: their names.
   * Nodes may have been replaced, but a forgery can look the same.
   */
  unknownSigners: string[] = []

  /** @param evidence A file for `quorate evidence verify`, if signatures contradict each other. */
  constructor(
    readonly kind: ErrorKind,
    message: string,
    readonly evidence: string | null = null,
  ) {
    super(message)
  }
}

/** For `catch`: gives a `QuorateError` as a value, and throws anything else again. */
export function caught(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error
  throw error
}

/** Whether signatures were missing, and none was wrong. */
export const isUnmetPolicy = (error: QuorateError) => error.message.startsWith('the policy is not met')

/** Whether the policy would be met if convicted nodes counted. An honest replica can send such a response. */
export const needsConvicted = (error: QuorateError) => isUnmetPolicy(error) && error.message.includes('; convicted, ')
