/** The nodes that are proven to have lied, whose cosignatures no longer count. Receipts and epochs are not affected. */

import type { Policy } from './types.js'
import type { Verifier } from './verifier.js'

interface Store {
  getItem(name: string): string | null
  setItem(name: string, evidence: string): void
}

export class Convictions {
  /** The proven block keys of the current nodes. A policy lacks them, and evidence of equivocation needs them. */
  blockKeys: Record<string, string> = {}
  private readonly found = new Map<number, string>()

  /** @param fingerprint Of the given policy. Another policy may have other keys under the same node ids. */
  constructor(
    private readonly verifier: Verifier,
    private readonly storage: Store,
    private readonly fingerprint: string,
  ) {}

  /** The evidence that has convicted a node. The storage is read each time, because other tabs write to it. */
  against(node: number): string | null {
    return this.found.get(node) ?? (this.storage.getItem(this.nameOf(node)) || null)
  }

  among(policy: Policy): number[] {
    return policy.nodes.filter((node) => this.against(node))
  }

  /** Verifies evidence, and keeps it if it convicts a node of the policy. */
  add(policy: Policy, files: string[]): void {
    if (files.length === 0) return
    // An honest replica lists at most one file per node.
    const considered = files.slice(0, policy.nodes.length)
    const question = { ask: 'convictions', policy: policy.text, blockKeys: this.blockKeys }
    for (const { node, evidence } of this.verifier.offline<{ node: number; evidence: string }[]>(question, ...considered)) {
      if (this.against(node)) continue
      this.found.set(node, evidence)
      try {
        this.storage.setItem(this.nameOf(node), evidence)
      } catch {
        // A full storage must not undo the conviction. The next visit learns of it from the replicas.
      }
    }
  }

  private nameOf(node: number): string {
    return `quorate conviction ${this.fingerprint} ${node}`
  }
}
