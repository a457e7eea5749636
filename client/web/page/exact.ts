/** Shows keys and values so that different bytes look different. What is not literal text is set off, which no text can imitate. */

import { toHex, toText } from '../src/bytes.js'
import { type Child, h } from './dom.js'

/** White space at either end, and the characters that are invisible or pass for a space. */
const UNSEEN = /(^\s+|\s+$|(?:(?![ \n\t])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}])+)/u
const NAMES: Record<string, string> = { ' ': '␣', '\n': '\\n', '\r': '\\r', '\t': '\\t' }

const mark = (text: string) => h('span', { class: 'escape' }, text)
const escaped = (text: string) =>
  mark(Array.from(text, (one) => NAMES[one] ?? `\\u{${one.codePointAt(0)?.toString(16)}}`).join(''))

/** @param most How many characters or bytes are shown. */
export function exact(bytes: Uint8Array, most = bytes.length): Child {
  const text = toText(bytes)
  const more = (text ?? bytes).length > most && mark('…')
  if (text === null) return [mark('hex'), toHex(bytes.subarray(0, most)).replace(/../g, ' $&'), more]
  const parts = text.slice(0, most).split(UNSEEN)
  return [parts.map((part, at) => (at % 2 ? escaped(part) : part)), more]
}
