/** Checks files together with their receipts. Each has its own result, whatever becomes of the others. */

import { QuorateError, type Receipt, type Status } from '../src/index.js'
import { digestsOf } from '../src/verifier.js'
import type { Context } from './context.js'
import { documents } from './documents.js'
import { type Child, fill, h, name } from './dom.js'
import { later, notChecked, TONES } from './parts.js'
import { matchCard, newestAbout, receiptCard, refusedReceipt, strayReceipt } from './receipts.js'
import { type Checked, summarize } from './summary.js'
import { exceptionOf, verdictCard } from './verdict.js'

export const RECEIPT = 'c2sp.org/tlog-proof@'
/** Recognises a receipt whose first line was changed. */
const SECOND_LINE = /^.*\nextra[A-Za-z0-9+/]{40}/
const MAX_RECEIPT = 256 << 20
/** Browsers number a download whose name is taken. */
const MEMBERSHIP = /^quorate-[0-9a-f]{8}(?: ?\(\d+\))?\.membership$/
/** One more than a membership file may have, so that the verifier says that it is too long. */
const MEMBERSHIP_BYTES = (16 << 20) + 1
const MAX_FILES = 100

/** A receipt that verifies. */
interface Genuine {
  file: string
  receipt: Receipt
  /** Verifies it again, for what it says about one artifact. */
  about(sha256: string): Promise<Receipt>
  isMatched?: boolean
}

const read = async (file: Blob) => new Uint8Array(await file.arrayBuffer())

async function isReceipt(file: File): Promise<boolean> {
  // A file that cannot be read is reported when it is hashed.
  const beginning = await file
    .slice(0, 256)
    .text()
    .catch(() => '')
  // Also after a byte order mark, and in UTF-16.
  const text = beginning.replace(/[^\n!-~]/g, '')
  return (
    file.size <= MAX_RECEIPT && (file.name.endsWith('.tlog-proof') || text.trim().startsWith(RECEIPT) || SECOND_LINE.test(text))
  )
}

export async function checkFiles(context: Context, files: File[]): Promise<Child> {
  if (files.length > MAX_FILES)
    throw new QuorateError('input', `at most ${MAX_FILES} files at once: \`quorate authenticate\` checks more`)
  const receipts: File[] = []
  const others: File[] = []
  for (const file of files) ((await isReceipt(file)) ? receipts : others).push(file)
  const isMembership = (file: File) => receipts.length > 0 && MEMBERSHIP.test(file.name)
  const membership = await Promise.all(others.filter(isMembership).map((file) => read(file.slice(0, MEMBERSHIP_BYTES))))
  const artifacts = others.filter((file) => !isMembership(file))
  const progress = h('progress', { value: '0', 'aria-label': 'Hashed' })
  const current = h('span', {})
  // Nothing is shown until all are checked: a first green card would be taken for the result.
  const checkAll = async () => {
    const checked: Checked[] = []
    const genuine: Genuine[] = []
    for (const file of receipts) {
      try {
        const bytes = await read(file)
        const about = (sha256?: string) => context.client.verifyReceipt(bytes, sha256, { membership })
        genuine.push({ file: file.name, receipt: await about(), about })
      } catch (error) {
        checked.push({ file: file.name, ...refusedReceipt(error, name(file.name)) })
      }
    }
    for (const [at, file] of artifacts.entries()) {
      fill(current, name(file.name), artifacts.length > 1 && ` (${at + 1} of ${artifacts.length})`)
      const result = await checkFile(context, file, genuine, progress).catch((error) => unchecked(error, file))
      context.signal.throwIfAborted()
      checked.push({ file: file.name, ...result })
    }
    for (const { file, receipt, isMatched } of genuine) {
      if (artifacts.length === 0) {
        checked.push({ file, outcome: 'genuine receipt', cards: [receiptCard(receipt, name(file), !!context.relay)] })
      } else if (!isMatched) {
        checked.push({ file, outcome: 'invalid receipt', cards: [strayReceipt(name(file))] })
      }
    }
    context.aging.renew()
    return summarize(checked)
  }
  return later(checkAll(), ['Checking ', current, ' ', progress])
}

type Result = Omit<Checked, 'file'>

const refusal = (status: Status = 'unknown') =>
  status === 'trusted' ? undefined : TONES[status] === 'bad' ? 'refused' : 'not vouched for'

const unchecked = (error: unknown, file: File): Result => ({ outcome: 'unchecked', cards: [notChecked(error, name(file.name))] })

async function checkFile(context: Context, file: File, receipts: Genuine[], progress: HTMLProgressElement): Promise<Result> {
  const [hash, ...otherDigests] = await digestsOf(file, (done) => {
    context.signal.throwIfAborted()
    progress.value = done
  }).catch(() => {
    throw new QuorateError('input', `cannot read ${file.name}: if it is a directory, check it with \`quorate authenticate\``)
  })
  const own: Receipt[] = []
  for (const genuine of receipts) {
    const receipt = await genuine.about(hash)
    if (!newestAbout([receipt], hash)) continue
    genuine.isMatched = true
    own.push(receipt)
  }
  const newest = newestAbout(own, hash)
  const then = newest ? [matchCard(newest, hash, name(file.name))] : []
  if (!context.relay && newest) return { outcome: refusal(newest.recorded?.status) ?? 'trusted by receipt', cards: then }
  // What holds now comes first. It is asked of the reader's ledger, whichever the receipt names.
  const now = await checkNow(context, file, hash, otherDigests).catch((error) => unchecked(error, file))
  return { ...now, cards: [...now.cards, ...then] }
}

async function checkNow(context: Context, file: File, hash: string, otherDigests: string[]): Promise<Result> {
  // Not the name alone: anybody can give one trusted file the name of another.
  const { verdict, card } = await checkIdentity(context, hash, ['the contents of ', name(file.name)], { otherDigests })
  return { outcome: refusal(verdict.status) ?? (exceptionOf(verdict) ? 'exempt' : 'trusted'), cards: [card] }
}

export async function checkIdentity(
  context: Context,
  identity: string,
  subject: Child,
  { otherDigests, caveat }: { otherDigests?: string[]; caveat?: Child } = {},
) {
  if (!context.relay)
    throw new QuorateError('input', 'this page is not connected to a cluster: choose the file together with its receipt')
  const verdict = await context.ledger.check(identity, { otherDigests })
  return { verdict, card: verdictCard(context.ledger.name, verdict, subject, caveat, () => documents(context, verdict)) }
}
