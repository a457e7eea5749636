/** The SBOMs, attestations and Sigstore entries under a verdict. They load on request, and no failure here changes it. */

import { toText } from '../src/bytes.js'
import { type Entry, type Page, QuorateError, recordOf, type Verdict } from '../src/index.js'
import type { Context } from './context.js'
import { button, type Child, code, fill, h, muted, name, row, save, saveButton } from './dom.js'
import { listing, PAGE_SIZE } from './listing.js'
import { count, keyLink, later, pill, reason, signers, transactionLink } from './parts.js'
import {
  digestOf,
  FORMATS,
  fetchAttestation,
  fetchFile,
  fetchLogEntry,
  type LogEntry,
  otherDigests,
  parseAttestation,
  parseLogIndex,
  parseSbom,
} from './stored.js'

const LOG = 'sigstore'
/** How much of a value a row shows. It links to the whole value. */
const SHOWN = { signers: 8, characters: 200 }

export const documents = (context: Context, verdict: Verdict) =>
  withCaveat(
    section('Attestations', attestations(context, verdict.sha256)),
    later(namedByRecord(context, verdict), '', problem('Record not read')),
    section('Sigstore log', logEntries(context, verdict.sha256)),
  )

/** For a commit of which only the ID is known. */
export const commitDocuments = (context: Context, id: string) =>
  withCaveat(section('Attestations', attestations(context, id.toLowerCase())))

const withCaveat = (...sections: Child[]) =>
  h(
    'div',
    { class: 'stack documents' },
    sections,
    muted(
      'Retracted attestations are listed too, but do not count. Keys are shown as their writer recorded them, and this page does not verify their signatures. For a signer’s current status, run ',
      code('quorate inspect'),
      ' on the artifact.',
    ),
  )

const section = (title: string, ...body: Child[]) => h('div', {}, h('h3', {}, title), body)

/** Not a card, which would look like a second verdict. */
const problem = (title: string) => (error: unknown) =>
  h('div', {}, pill(error instanceof QuorateError && error.kind === 'unverified' ? 'bad' : 'plain', title), reason(error))

const proven = (one: string, many: string) => (shown: number, page: Page<Entry>) =>
  `${page.last ? '' : 'The first '}${count(shown, one, many)} listed under this digest, none left out: proven by ${signers(page.checkpoint)}.`

const unusable = (ledger: string, { key, value, state }: Entry): Child =>
  keyLink(ledger, key, pill(value ? 'warn' : 'plain', value ? 'malformed' : state))

const suffix = ({ key }: Entry, prefix: string) => toText(key.subarray(prefix.length)) ?? ''

function fingerprints(all: LogEntry['signers']): Child {
  if (all.length === 0) return 'none'
  const shown = all
    .slice(0, SHOWN.signers)
    .map(({ kind, bytes }) => h('div', {}, kind !== 'key' && `${kind} `, code(digestOf(bytes))))
  return [shown, all.length > shown.length && `and ${all.length - shown.length} more`]
}

/** A button that saves a file only after `fetch` has checked it. */
function download(label: string, file: string, fetch: () => Promise<Blob>): Child {
  const outcome = h('div', { class: 'summary', role: 'status' })
  const start = () => {
    if (outcome.querySelector('[aria-busy]')) return
    const saved = fetch().then((content) => {
      save(file, content)
      return 'Its SHA-256 matches.'
    })
    fill(outcome, later(saved, 'Verifying…', problem('Not saved')))
  }
  return [button(label, start), outcome]
}

async function namedByRecord(context: Context, verdict: Verdict): Promise<Child> {
  // If another identity decided the verdict, the verdict has that identity's record.
  const { entry } = verdict.withdrawnAs ? await context.ledger.get(verdict.sha256) : verdict
  const others = otherDigests(entry).map(({ kind, digest }) =>
    section(`Attestations of the ${kind} that the record names`, attestations(context, digest)),
  )
  return [others, sboms(context, verdict, entry)]
}

function sboms({ ledger, signal }: Context, verdict: Verdict, entry: Entry): Child {
  const record = recordOf(entry)
  const isMalformed = record?.metadata['sbom.sha256'] !== undefined && !parseSbom(record)
  const rows = verdict.sboms.map((file) => {
    const fetch = () => fetchFile(ledger, 'sbom', file, signal)
    return row(code(file.sha256), download('Save the SBOM', `${file.sha256}.sbom`, fetch))
  })
  if (isMalformed) rows.push(muted('The record’s attributes sbom.sha256 and sbom.size are malformed.'))
  return rows.length > 0 && section(verdict.sboms.length > 1 ? 'SBOMs' : 'SBOM', h('div', { class: 'stack' }, rows))
}

function attestations({ ledger, signal }: Context, subject: string): HTMLElement {
  const prefix = `attestation/${subject}/`
  return listing(() => ledger.scan(prefix, PAGE_SIZE), signal, {
    label: 'Attestations',
    columns: ['Predicate type', 'Keys, as recorded', 'Transaction', 'Document'],
    cells: (entry) => {
      const written = transactionLink(ledger.name, entry.index)
      const listed = parseAttestation(suffix(entry, prefix), entry.value)
      if (!listed) return [unusable(ledger.name, entry), null, written, null]
      const { sha256, predicateType, format, size, keys } = listed
      const type = predicateType.length > SHOWN.characters ? `${predicateType.slice(0, SHOWN.characters)}…` : predicateType
      return [
        [keyLink(ledger.name, entry.key, name(type.trim() || 'no type')), muted(`${FORMATS[format]}, ${count(size, 'byte')}`)],
        fingerprints(keys.map((bytes) => ({ kind: 'key', bytes }))),
        written,
        download('Save', `${sha256}.json`, () => fetchAttestation(ledger, subject, listed, signal)),
      ]
    },
    summary: proven('attestation', 'attestations'),
    failed: problem('Not read'),
  })
}

function logEntries({ client, signal }: Context, digest: string): HTMLElement {
  const log = client.ledger(LOG)
  const prefix = `sigstore/digest/${digest}/`
  return listing(() => log.scan(prefix, PAGE_SIZE), signal, {
    label: 'Sigstore entries',
    columns: ['Entry', 'Keys, as recorded', 'Transaction', 'Document'],
    cells: (entry) => {
      const written = transactionLink(LOG, entry.index)
      const index = parseLogIndex(entry.value)
      if (index === null) return [unusable(LOG, entry), null, written, null]
      const read = fetchLogEntry(log, digest, suffix(entry, prefix), index)
      const keys = read.then(({ signers }) => fingerprints(signers))
      const saving = read.then(({ body }) => row(saveButton('Save', `sigstore-entry-${index}.json`, body)))
      return [`Entry ${index}`, later(keys, 'Verifying…', problem('Not shown')), written, later(saving, '', () => null)]
    },
    summary: proven('entry', 'entries'),
    failed: (error) => {
      const kind = error instanceof QuorateError && error.kind
      if (kind === 'not found') return ['The cluster reports no ledger ', name(LOG), '.']
      // A reader without access cannot tell whether the ledger exists.
      if (kind === 'denied')
        return ['You may not read the ledger ', name(LOG), '. If it exists, it may have entries for this digest.']
      return problem('Not read')(error)
    },
  })
}
