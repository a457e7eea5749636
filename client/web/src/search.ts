/** Searches the log for records, newest first. A replica's leaves say where to look; each hit is then proven on its own. */

import { QuorateError } from './error.js'
import { Lookup } from './judge.js'
import { type ArtifactRecord, commitOf, recordOf } from './record.js'
import type { Source } from './source.js'
import type { Entry, Status, Transaction } from './types.js'

export interface Query {
  /** A part of the name, in any case. */
  name?: string
  author?: string
  /** The id of a git commit, or its beginning. */
  commit?: string
  since?: Date
  /** Exclusive. */
  until?: Date
}

export interface Hit {
  record: ArtifactRecord
  transaction: Transaction
  /** The artifact's status now, as `check` states it. */
  status: Status
}

/** Each hit is proven. That none is missing is not. */
export interface Hits {
  items: Hit[]
  /** How many leaves are still to be searched. */
  remaining: number
  last: boolean
}

type Found = Omit<Hit, 'status'>
type Leaf = Pick<Transaction, 'index' | 'time' | 'author'> & { operations: Pick<Entry, 'key' | 'value'>[] }

/** The log can only be read forwards, so it is read in windows. They grow while they hold few records. */
const WINDOW = { first: 16, most: 1024, records: 500 }
const HITS_AT_ONCE = 50

function matches(leaf: Leaf, { name, author, commit, since, until }: Query): ArtifactRecord[] {
  if ((author && leaf.author !== author) || (since && leaf.time < since) || (until && leaf.time >= until)) return []
  return leaf.operations
    .filter((operation) => !commit || commitOf(operation)?.startsWith(commit.toLowerCase()))
    .flatMap((operation) => recordOf(operation) ?? [])
    .filter((record) => /^[0-9a-f]{64}$/.test(record.sha256))
    .filter((record) => record.name.toLowerCase().includes(name?.toLowerCase() ?? ''))
}

export class Search {
  constructor(
    private readonly source: Source,
    private readonly query: Query,
  ) {}

  async *run(size: number): AsyncGenerator<Hits, void> {
    const { since, until } = this.query
    const start = since ? await this.firstFrom(since, size) : 0
    let end = until ? await this.firstFrom(until, size) : size
    for (let window = WINDOW.first; end > start;) {
      const from = Math.max(start, end - window)
      const { indexes, records } = await this.candidates(from, end)
      const found: Found[] = []
      for (const index of indexes.reverse()) {
        found.push(...(await this.prove(index)))
        // Hits share a lookup, because each lookup in a ledger that is not indexed scans its records.
        while (found.length >= HITS_AT_ONCE || (found.length > 0 && index === indexes.at(-1))) {
          yield { items: await this.evaluate(found.splice(0, HITS_AT_ONCE)), remaining: index - start, last: false }
        }
      }
      end = from
      window = records < WINDOW.records ? Math.min(window * 2, WINDOW.most) : Math.ceil(window / 2)
      if (end > start) yield { items: [], remaining: end - start, last: false }
    }
    yield { items: [], remaining: 0, last: true }
  }

  private leaves(index: number, limit: number, values: boolean): Promise<Leaf[]> {
    return this.source.session.unverified({ ask: 'leaves', ledger: this.source.name, index, limit, values })
  }

  /** The times in a log never fall. */
  private async firstFrom(time: Date, size: number): Promise<number> {
    if (Number.isNaN(time.getTime())) throw new QuorateError('input', 'a date of the search is not valid')
    let [low, high] = [0, size]
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      const [leaf] = await this.leaves(middle, 1, false)
      if (leaf && leaf.time < time) low = middle + 1
      else high = middle
    }
    return low
  }

  private async candidates(from: number, end: number) {
    const found = { indexes: [] as number[], records: 0 }
    for (let next = from; next < end;) {
      for (const leaf of await this.leaves(next, end - next, true)) {
        if (matches(leaf, this.query).length > 0) found.indexes.push(leaf.index)
        found.records += leaf.operations.length
        next++
      }
    }
    return found
  }

  private async prove(index: number): Promise<Found[]> {
    const { transaction } = await this.source.read<{ transaction: Transaction }>({
      ask: 'transaction',
      index,
      values: true,
    })
    return matches(transaction, this.query).map((record) => ({ record, transaction }))
  }

  private async evaluate(found: Found[]): Promise<Hit[]> {
    const lookup = await Lookup.create(this.source)
    const statuses = await lookup.statuses(found.map(({ record }) => `hash:${record.sha256}`))
    return found.map((hit, at) => ({ ...hit, status: statuses[at] as Status }))
  }
}
