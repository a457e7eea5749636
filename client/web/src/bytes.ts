/** Between bytes and text. */

/** Bytes, or text that stands for its UTF-8. */
export type Bytes = string | Uint8Array

export const toBytes = (bytes: Bytes): Uint8Array => (typeof bytes === 'string' ? new TextEncoder().encode(bytes) : bytes)

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** `null` if the bytes are not UTF-8. */
export function toText(bytes: Uint8Array): string | null {
  try {
    return utf8.decode(bytes)
  } catch {
    return null
  }
}

export const toHex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')

export const toBase64 = (bytes: Bytes) => btoa(Array.from(toBytes(bytes), (byte) => String.fromCharCode(byte)).join(''))

export function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  const binary = atob(text)
  const bytes = new Uint8Array(binary.length)
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at)
  return bytes
}
