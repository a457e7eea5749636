/** Check an artifact: finds out what was dropped or pasted, and asks about it. */

import { QuorateError, sha256 } from '../src/index.js'
import { parseHash, parseIdentity } from '../src/ledger.js'
import { address, type Context } from './context.js'
import { commitDocuments } from './documents.js'
import { type Child, code, disclosure, field, fill, form, h, heading, p, submit, VERBATIM } from './dom.js'
import { dropZone } from './drop.js'
import { checkFiles, checkIdentity, RECEIPT } from './files.js'
import { card, later } from './parts.js'
import { receiptCard, refusedReceipt } from './receipts.js'

export function check(context: Context): Child {
  const results = h('div', { class: 'stack', id: 'results', 'aria-live': 'polite' })
  // On a phone, the result would otherwise begin at the bottom of the screen.
  const reveal = new MutationObserver(() => {
    if (results.querySelector('[aria-busy]')) return
    reveal.disconnect()
    results.querySelector('.verdict')?.scrollIntoView({ block: 'nearest' })
  })
  let running = new AbortController()
  context.signal.addEventListener('abort', () => running.abort())
  const show = (params: Record<string, string>, work: (context: Context) => Promise<Child>) => {
    running.abort()
    running = new AbortController()
    history.replaceState(history.state, '', address(context.ledger.name, 'check', params))
    context.aging.renew()
    fill(results, later(work({ ...context, signal: running.signal })))
    reveal.observe(results, { childList: true, subtree: true })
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

const checkHash = async (context: Context, hash: string, subject: Child, caveat?: Child) =>
  (await checkIdentity(context, hash, subject, { caveat })).card

async function checkText(context: Context, pasted: string): Promise<Child> {
  const text = pasted.trim()
  const identity = parseIdentity(text)
  if (identity) return checkHash(context, identity, identity.startsWith('hash:') ? 'this hash' : 'this package')
  if (text.startsWith(RECEIPT) || /^— \S+ \S+$/m.test(text)) {
    return context.client.verifyReceipt(`${text}\n`).then(
      (receipt) => receiptCard(receipt, 'The pasted receipt', !!context.relay),
      (error) => refusedReceipt(error, 'The pasted receipt').cards,
    )
  }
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
    disclosure('Details', () => commitDocuments(context, commit)),
  )
}
