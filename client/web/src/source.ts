/** The verified reads of one name. Unless it is to mean a single ledger, they are refused once it stands for a rotated trail. */

import type { Bytes } from './bytes.js'
import { QuorateError } from './error.js'
import type { Session } from './session.js'
import type { Page } from './types.js'
import type { Question, Verifier } from './verifier.js'

export class Source {
  constructor(
    readonly session: Session,
    readonly name: string,
    private readonly isSingle: boolean,
  ) {}

  read<T>(question: Question, verifier?: Verifier) {
    return this.checked(this.session.read<T>(this.name, question, verifier))
  }

  /** The pages of a scan or a history. */
  async *pages<T>(ask: string, key: Bytes, limit: number): AsyncGenerator<Page<T>, void> {
    const pages = this.session.pages<T>(this.name, ask, key, limit)
    for (let last = false; !last;) {
      const { value } = await this.checked(pages.next())
      if (!value) return
      last = value.last
      yield value
    }
  }

  /** The check runs beside the read, so it adds no round trip. */
  private async checked<T>(read: Promise<T>): Promise<T> {
    if (this.isSingle) return read
    const check = this.session.rotations.check(this.name)
    await Promise.allSettled([read, check])
    // What the first ledger of a trail lacks, a later one may have.
    await check.catch((error) => {
      if (error instanceof QuorateError && error.kind === 'rotated') throw error
    })
    const result = await read
    await check
    return result
  }
}
