/** Lists untrusts and version ranges. A scan proves which keys exist, and the rule in quorate.wasm interprets their histories. */

import { toText } from './bytes.js'
import { Lookup } from './judge.js'
import type { Source } from './source.js'
import type { Checkpoint, Entry, Page, RangePage, Revision, Withdrawal } from './types.js'

/** Without a field, it selects all ranges. */
export interface RangeQuery {
  /** A package URL in any spelling. If it has a version, each range says whether it `excludes` that version. */
  package?: string
  /** The ID of an advisory. Without `package`, an alias or another letter case is found too, by reading all ranges. */
  advisory?: string
  /** Reads the ranges of every package for `advisory`, also if its index has some. The index lacks those that a login added in a hardened cluster. */
  exhaustive?: boolean
}

export const RANGES = 'notary/range/'
/** Every withdrawal seals its record, so the seals serve as an index. */
const SEALS = '_seal/'
const ADVISORIES = '_privileged/notary/advisory/'
/** How many keys are scanned in one request, interpreted in one lookup, and sorted before the first of them is listed. */
const KEYS = { scan: 1000, lookup: 50, sorted: 10_000 }

type Key = Entry & { hash: string }

/** The value alone decides only if the key has no other write, and no JSON escape can hide a name. */
function mayState({ value, revision }: Entry, names: Set<string>): boolean {
  const text = value && revision === 1 && toText(value)?.toLowerCase()
  return !text || [...names].some((name) => text.includes(name)) || /\\[u/]/.test(text)
}

async function* scan(source: Source, prefix: string): AsyncGenerator<Page<Key>, void> {
  for await (const page of source.pages<Entry>('scan', prefix, KEYS.scan)) {
    const items = page.items.map((entry) => ({ ...entry, hash: toText(entry.key.subarray(prefix.length)) ?? '' }))
    // The rule reads no other keys.
    yield { ...page, items: items.filter(({ hash, state }) => /^[0-9a-f]{64}$/.test(hash) && state !== 'never written') }
  }
}

/**
 * Lists what the keys under a prefix state, newest first. Keys are hashes, so they are all scanned first, up to `KEYS.sorted` at a time.
 * @param label Orders the items of one transaction.
 */
async function* newestFirst<T extends { index: number | null }>(
  source: Source,
  prefix: string,
  read: (lookup: Lookup, keys: Key[]) => Promise<T[]>,
  label: (item: T) => string,
) {
  const indexOf = (one?: { index: number | null }) => (one ? (one.index ?? 0) : -1)
  const { compare } = new Intl.Collator('en', { numeric: true })
  const keys: Key[] = []
  let [searched, isSorted] = [0, true]
  for await (const { items, last, checkpoint } of scan(source, prefix)) {
    if (keys.push(...items) < KEYS.sorted && !last) continue
    isSorted &&= last
    keys.sort((a, b) => indexOf(b) - indexOf(a))
    let held: T[] = []
    do {
      const batch = keys.splice(0, KEYS.lookup)
      searched += batch.length
      if (batch.length > 0) held = held.concat(await read(await Lookup.create(source), batch))
      held.sort((a, b) => indexOf(b) - indexOf(a) || compare(label(a), label(b)))
      // No key that is still to be read has anything newer than its latest write.
      const ready = held.splice(0, held.filter((item) => indexOf(item) > indexOf(keys[0])).length)
      yield { items: ready, last: last && keys.length === 0, checkpoint, searched, isSorted }
    } while (keys.length > 0)
  }
}

/** The ID and the aliases in an advisory's decision, in lowercase. */
function namesIn(value: Uint8Array | null): string[] {
  try {
    const { advisory, aliases = [] } = JSON.parse((value && toText(value)) ?? '')
    return [advisory, ...aliases].map((name: string) => name.toLowerCase())
  } catch {
    return []
  }
}

/** `name`, and the IDs of the advisories that have it as an alias. */
async function idsOf(source: Source, name: string): Promise<Set<string>> {
  const ids = new Set([name])
  for await (const { items } of scan(source, ADVISORIES)) {
    for (const { key, value, revision } of items) {
      const names = namesIn(value)
      // Only an import states aliases, and a person's decision can follow it.
      if (names.length < 2 && revision !== 1) {
        for await (const page of source.pages<Revision>('history', key, KEYS.scan))
          names.push(...page.items.flatMap((write) => namesIn(write.value)))
      }
      if (names[0] && names.includes(name)) ids.add(names[0])
    }
  }
  return ids
}

/** Reads the ranges of every package, for those of an advisory under any of its names. */
async function* searchRanges(source: Source, name: string): AsyncGenerator<RangePage, void> {
  const ids = await idsOf(source, name.toLowerCase())
  let searched = 0
  for await (const { items: keys, ...page } of scan(source, RANGES)) {
    searched += keys.length
    const rangeKeys = keys.filter((entry) => mayState(entry, ids)).map(({ hash }) => RANGES + hash)
    const { items = [], skipped = [] } = rangeKeys.length > 0 ? await (await Lookup.create(source)).ranges({ rangeKeys }) : {}
    const wanted = items.filter(({ advisory }) => ids.has(advisory.toLowerCase()))
    yield { ...page, items: wanted, skipped, searched, isExhaustive: true, isSorted: false }
  }
}

async function* allRanges(source: Source): AsyncGenerator<RangePage, void> {
  const skipped: RangePage['skipped'] = []
  const read = async (lookup: Lookup, keys: Key[]) => {
    const found = await lookup.ranges({ rangeKeys: keys.map(({ hash }) => RANGES + hash) })
    skipped.push(...found.skipped)
    return found.items
  }
  for await (const page of newestFirst(source, RANGES, read, ({ advisory, range }) => `${advisory} ${range}`))
    yield { ...page, skipped: skipped.splice(0), isExhaustive: true }
}

export async function* listRanges(source: Source, query: RangeQuery): AsyncGenerator<RangePage, void> {
  const advisory = query.advisory || undefined
  if (query.package || (advisory && !query.exhaustive)) {
    const lookup = await Lookup.create(source)
    const found = await lookup.ranges({ identities: query.package ? [query.package] : [], advisory })
    // The index has only exact IDs, so it cannot show that there is no such advisory.
    if (query.package || found.items.length > 0) {
      found.items.sort((a, b) => b.index - a.index)
      const checkpoint = lookup.checkpoint as Checkpoint
      yield { ...found, searched: 1, last: true, checkpoint, isExhaustive: !!query.package, isSorted: true }
      return
    }
  }
  yield* advisory ? searchRanges(source, advisory) : allRanges(source)
}

export function listWithdrawals(source: Source): AsyncGenerator<Page<Withdrawal> & { isSorted: boolean }, void> {
  const read = (lookup: Lookup, keys: Key[]) => lookup.withdrawals(keys.map(({ hash }) => `hash:${hash}`))
  return newestFirst(source, SEALS, read, ({ name, identity }) => name ?? identity)
}
