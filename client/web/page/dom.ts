/** Makes elements. Every string becomes a text node: nothing on this page is ever parsed as markup. */

export type Child = Node | string | null | undefined | false | Child[]
type Attributes = Record<string, string | boolean | ((event: Event) => void)>

/** Characters that are invisible, or turn the text around them: a name could pass for another one with them. */
const HIDDEN = /(?![\n\t])[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]/gu

function nodes(child: Child): (Node | string)[] {
  if (Array.isArray(child)) return child.flatMap(nodes)
  if (typeof child === 'string') return [child.replace(HIDDEN, (one) => `\\u{${one.charCodeAt(0).toString(16)}}`)]
  return child ? [child] : []
}

export function fill<E extends Element>(element: E, ...children: Child[]): E {
  element.replaceChildren(...nodes(children))
  return element
}

/** An attribute that is a function listens for the event of that name. */
export function h<T extends keyof HTMLElementTagNameMap>(tag: T, attributes: Attributes, ...children: Child[]) {
  const element = document.createElement(tag)
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name, value)
    else if (value !== false) element.setAttribute(name, value === true ? '' : value)
  }
  return fill(element, children)
}

export const byId = (id: string) => document.getElementById(id) as HTMLElement
export const p = (...children: Child[]) => h('p', {}, children)
export const muted = (...children: Child[]) => h('p', { class: 'muted' }, children)
export const code = (...children: Child[]) => h('code', {}, children)
/** What somebody else wrote, set apart from the sentence around it. */
export const name = (text: string) => h('bdi', { class: 'name' }, text)
export const button = (label: string, click: () => void) => h('button', { type: 'button', click }, label)
export const submit = (label: string) => h('button', { class: 'primary' }, label)
export const row = (...children: Child[]) => h('div', { class: 'row' }, children)
export const field = (label: string, control: HTMLElement) => h('label', { class: 'field' }, h('span', {}, label), control)
export const heading = (title: Child, ...about: Child[]) => h('hgroup', {}, h('h1', { tabindex: '-1' }, title), muted(about))

/** What most readers do not need. It is made when it is first opened, so it costs no request until then. */
export function disclosure(label: string, body: () => Child): HTMLElement {
  const place = h('div', { class: 'stack' })
  const toggle = () => place.hasChildNodes() || fill(place, body())
  return h('details', { class: 'proof', toggle }, h('summary', {}, label), place)
}

/** For hashes, keys and secrets, which no spelling service is to see or correct. */
export const VERBATIM = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' }

export function form(done: (values: Record<string, string>) => void, ...children: Child[]): HTMLFormElement {
  const element = h('form', { class: 'row' }, children)
  element.addEventListener('submit', (event) => {
    event.preventDefault()
    done(Object.fromEntries(new FormData(element)) as Record<string, string>)
  })
  return element
}

/** Names with their values; those without one are left out. */
export function facts(...pairs: [string, Child][]): HTMLElement {
  return h(
    'dl',
    {},
    pairs.map(([term, value]) => value && [h('dt', {}, term), h('dd', {}, value)]),
  )
}

/** A table that is hidden while it has no rows. On a phone each cell shows the name of its column. */
export function table(label: string, columns: string[], rows: Child[][] = []) {
  const body = h('tbody', {})
  const head = h(
    'thead',
    {},
    h(
      'tr',
      {},
      columns.map((column) => h('th', { scope: 'col' }, column)),
    ),
  )
  const element = h('table', { 'aria-label': label, hidden: true }, head, body)
  const add = (cells: Child[]) => {
    element.hidden = false
    body.append(
      h(
        'tr',
        {},
        cells.map((cell, at) => h('td', { 'data-label': columns[at] ?? '' }, h('div', {}, cell))),
      ),
    )
  }
  rows.forEach(add)
  return { element, add, clear: () => body.replaceChildren() }
}

export function save(file: string, content: string | Uint8Array | Blob): void {
  const href = URL.createObjectURL(new Blob([content as BlobPart], { type: 'application/octet-stream' }))
  h('a', { href, download: file }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}

export const saveButton = (label: string, file: string, content: string | Uint8Array) => button(label, () => save(file, content))
