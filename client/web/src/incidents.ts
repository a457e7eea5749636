/** Lists untrusts and version ranges. A scan proves which keys exist, and the rule in quorate.wasm interprets their histories. */

import { toText } from './bytes.js'
import { Lookup } from './judge.js'
import type { Source } from './source.js'
import type { Checkpoint, Entry, Page, RangePage, Withdrawal } from './types.js'

/** Without a field, it selects all ranges. */
export interface RangeQuery {
  /** A package URL in any spelling. Its version is ignored. */
  package?: string
  /** The id of an advisory. */
  advisory?: string
  /** Reads the ranges of every package for `advisory`. Its index lacks those that a login added in a hardened cluster. */
  exhaustive?: boolean
}

export const RANGES = 'notary/range/'
/** Every withdrawal seals its record, so the seals serve as an index. */
const SEALS = '_seal/'
/** Keys in a page: for a list, and for a search that keeps few of them. */
const KEYS = { list: 50, search: 1000 }

/** The value alone decides only if the key has no other write, and no JSON escape can hide the id. */
function mayState({ value, revision }: Entry, advisory: string): boolean {
  const text = value && revision === 1 && toText(value)
  return !text || text.includes(advisory) || /\\[u/]/.test(text)
}

async function* scan(source: Source, prefix: string, limit: number) {
  for await (const page of source.pages<Entry>('scan', prefix, limit)) {
    const items = page.items.map((entry) => ({ ...entry, hash: toText(entry.key.subarray(prefix.length)) ?? '' }))
    // The rule reads no other keys.
    yield { ...page, items: items.filter(({ hash, state }) => /^[0-9a-f]{64}$/.test(hash) && state !== 'never written') }
  }
}

export async function* listRanges(source: Source, query: RangeQuery): AsyncGenerator<RangePage, void> {
  const advisory = query.advisory || undefined
  if (query.package || (advisory && !query.exhaustive)) {
    const lookup = await Lookup.create(source)
    const found = await lookup.ranges({ identities: query.package ? [query.package] : [], advisory })
    yield { ...found, searched: 1, last: true, checkpoint: lookup.checkpoint as Checkpoint }
    return
  }
  let searched = 0
  for await (const { items, ...page } of scan(source, RANGES, advisory ? KEYS.search : KEYS.list)) {
    searched += items.length
    const rangeKeys = items.filter((entry) => !advisory || mayState(entry, advisory)).map(({ hash }) => RANGES + hash)
    const lookup = rangeKeys.length > 0 && (await Lookup.create(source))
    const found = lookup ? await lookup.ranges({ rangeKeys, advisory }) : { items: [], skipped: [] }
    yield { ...page, ...found, searched }
  }
}

export async function* listWithdrawals(source: Source): AsyncGenerator<Page<Withdrawal>, void> {
  for await (const { items, ...page } of scan(source, SEALS, KEYS.list)) {
    const lookup = await Lookup.create(source)
    yield { ...page, items: await lookup.withdrawals(items.map(({ hash }) => `hash:${hash}`)) }
  }
}
