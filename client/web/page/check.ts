/** Check an artifact: finds out what was dropped or pasted, and asks about it. */

import { QuorateError, sha256 } from '../src/index.js'
import { parseHash, parseIdentity } from '../src/ledger.js'
import { digestsOf } from '../src/verifier.js'
import { address, type Context } from './context.js'
import { commitDocuments, documents } from './documents.js'
import { type Child, code, field, fill, form, h, heading, name, p, submit, VERBATIM } from './dom.js'
import { dropZone } from './drop.js'
import { card, failure, later } from './parts.js'
import { type Checked, summarize } from './summary.js'
import { matchCard, receiptCard, verdictCard } from './verdict.js'

const RECEIPT = 'c2sp.org/tlog-proof@'
const MAX_RECEIPT = 256 << 20
/** Browsers number a download whose name is taken. */
const MEMBERSHIP = /^quorate-[0-9a-f]{8}(?: ?\(\d+\))?\.membership$/
/** One more than a membership file may have, so that the verifier says that it is too long. */
const MEMBERSHIP_BYTES = (16 << 20) + 1
const MAX_FILES = 100

type Checking = Context & { isOneOfMany?: boolean; otherDigests?: string[]; membership?: Uint8Array[] }

export function check(context: Context): Child {
  const results = h('div', { class: 'stack', id: 'results', 'aria-live': 'polite' })
  let running = new AbortController()
  context.signal.addEventListener('abort', () => running.abort())
  const show = (params: Record<string, string>, work: (context: Context) => Promise<Child>) => {
    running.abort()
    running = new AbortController()
    history.replaceState(null, '', address(context.ledger.name, 'check', params))
    fill(results, later(work({ ...context, signal: running.signal })))
    results.scrollIntoView({ block: 'nearest' })
  }
  const showText = (text: string) =>
    show(text.trim().startsWith('pkg:') ? { package: text.trim() } : { sha256: parseHash(text) ?? '' }, (context) =>
      checkText(context, text),
    )
  const given = context.params.get('package') ?? context.params.get('sha256')
  const text = h('textarea', { rows: '1', required: true, ...VERBATIM }, given)
  text.addEventListener('keydown', (event) => {
    if (event.key !== 'Enter' || event.shiftKey) return
    event.preventDefault()
    text.form?.requestSubmit()
  })
  if (given) showText(given)
  return [
    heading('Check an artifact', 'See who vouches for an artifact, and since when. Your browser verifies the result.'),
    dropZone((files) => {
      text.value = ''
      show({}, (context) => checkFiles(context, files))
    }, context.signal),
    form(
      () => showText(text.value),
      field('Or paste a SHA-256, a package URL, a receipt or a git commit', text),
      submit('Check'),
    ),
    results,
  ]
}

async function checkHash(context: Checking, hash: string, subject: Child, caveat?: Child): Promise<HTMLElement> {
  const { ledger, relay, isOneOfMany, otherDigests } = context
  if (!relay)
    throw new QuorateError('input', 'this page is not connected to a cluster: choose the file together with its receipt')
  const verdict = await ledger.check(hash, { otherDigests })
  const result = verdictCard(ledger.name, verdict, subject, caveat)
  result.append(documents(context, verdict, !isOneOfMany))
  return result
}

async function checkText(context: Context, pasted: string): Promise<Child> {
  const text = pasted.trim()
  const identity = parseIdentity(text)
  if (identity) return checkHash(context, identity, identity.startsWith('hash:') ? 'this hash' : 'this package')
  if (text.startsWith(RECEIPT)) return receiptCard(await context.client.verifyReceipt(`${text}\n`), !!context.relay)
  if (/^tree [0-9a-f]{40,64}\n/.test(text)) return checkCommit(context, pasted.trimStart())
  const id = /^(?:commit )?([0-9a-f]{40})$/i.exec(text)?.[1]
  if (id) return findCommit(context, id)
  throw new QuorateError(
    'input',
    'expected one SHA-256 (64 hex digits), a package URL, a receipt, a commit’s whole id (40 hex digits), or what `git cat-file commit HEAD` prints',
  )
}

/** Most commits end with one newline and some with none, and copying loses or adds one. */
async function checkCommit(context: Context, text: string): Promise<Child> {
  const bare = text.replace(/\n+$/, '')
  const hashes = await Promise.all([text, `${bare}\n`, bare].map((one) => sha256(new Blob([one]))))
  for (const hash of new Set(hashes)) {
    if ((await context.ledger.get(hash)).entry.index !== null) return checkHash(context, hash, 'this commit')
  }
  return checkHash(context, hashes[1] as string, 'this commit', 'Copying may have changed its bytes. Try its id too.')
}

async function findCommit(context: Context, commit: string): Promise<Child> {
  const better = ['paste what ', code(`git cat-file commit ${commit.slice(0, 12)}`), ' prints.']
  for await (const {
    items: [hit],
  } of context.ledger.search({ commit })) {
    context.signal.throwIfAborted()
    const caveat = ['Found by a search: the id is what this record’s author wrote. To check the commit itself, ', better]
    if (hit) return checkHash(context, hit.record.sha256, 'a commit with this id', caveat)
  }
  return card(
    'plain',
    'No record found',
    p('A search cannot prove that there is none. For a proof, ', better),
    commitDocuments(context, commit),
  )
}

async function isReceipt(file: File): Promise<boolean> {
  const beginning = await file
    .slice(0, 128)
    .text()
    .catch(() => {
      throw new QuorateError('input', `cannot read ${file.name}: if it is a directory, check it with \`quorate authenticate\``)
    })
  // Also after a byte order mark, and in UTF-16.
  return file.size <= MAX_RECEIPT && beginning.replace(/[^!-~]/g, '').startsWith(RECEIPT)
}

async function checkFiles(context: Context, files: File[]): Promise<Child> {
  if (files.length > MAX_FILES)
    throw new QuorateError('input', `at most ${MAX_FILES} files at once: \`quorate authenticate\` checks more`)
  const receipts: Uint8Array[] = []
  const others: File[] = []
  for (const file of files) {
    if (await isReceipt(file)) receipts.push(new Uint8Array(await file.arrayBuffer()))
    else others.push(file)
  }
  const isMembership = (file: File) => receipts.length > 0 && MEMBERSHIP.test(file.name)
  const read = async (file: File) => new Uint8Array(await file.slice(0, MEMBERSHIP_BYTES).arrayBuffer())
  const membership = await Promise.all(others.filter(isMembership).map(read))
  const artifacts = others.filter((file) => !isMembership(file))
  if (artifacts.length === 0) {
    return receipts.map((file) =>
      later(
        context.client.verifyReceipt(file, undefined, { membership }).then((receipt) => receiptCard(receipt, !!context.relay)),
      ),
    )
  }
  const progress = h('progress', { value: '0', 'aria-label': 'Hashed' })
  const current = h('span', {})
  const checking = { ...context, isOneOfMany: artifacts.length > 1, membership }
  // Nothing is shown until all are checked: a first green card would be taken for the result.
  const checkAll = async () => {
    const checked: Checked[] = []
    for (const file of artifacts) {
      fill(current, name(file.name), artifacts.length > 1 && ` (${checked.length + 1} of ${artifacts.length})`)
      const cards = await checkFile(checking, file, receipts, progress).catch((error) => [failure(error)])
      context.signal.throwIfAborted()
      checked.push({ file: file.name, cards })
    }
    return summarize(checked, !context.relay)
  }
  return later(checkAll(), ['Checking ', current, ' ', progress])
}

async function checkFile(
  context: Checking,
  file: File,
  receipts: Uint8Array[],
  progress: HTMLProgressElement,
): Promise<HTMLElement[]> {
  const [hash, ...otherDigests] = await digestsOf(file, (done) => {
    context.signal.throwIfAborted()
    progress.value = done
  })
  // Not the name alone: anybody can give one trusted file the name of another.
  const subject = ['the contents of ', name(file.name)]
  const checkNow = () => checkHash({ ...context, otherDigests }, hash, subject)
  if (receipts.length === 0) return [await checkNow()]
  const { membership } = context
  const verified = await Promise.all(receipts.map((receipt) => context.client.verifyReceipt(receipt, hash, { membership })))
  // What holds now comes first. It is asked of the reader's ledger, whichever the receipt names.
  const now = context.relay ? [await checkNow().catch(failure)] : []
  return [...now, matchCard(verified, hash, name(file.name))]
}
