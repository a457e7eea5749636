/** The place where the reader chooses files, or drops them. */

import { h } from './dom.js'

export function dropZone(take: (files: File[]) => void, signal?: AbortSignal): HTMLElement {
  const input = h('input', { type: 'file', multiple: true, class: 'unseen' })
  input.addEventListener('change', () => {
    if (input.files?.length) take([...input.files])
    // So that the same file can be chosen again.
    input.value = ''
  })
  const zone = h(
    'label',
    { class: 'drop' },
    input,
    h('strong', {}, 'Choose a file, or drop it here'),
    h('span', { class: 'muted' }, 'It is hashed on this device and never uploaded.'),
  )
  // Anywhere on the page: a file that misses the zone would be opened in the page's place.
  for (const type of ['dragover', 'dragleave', 'drop'] as const) {
    addEventListener(
      type,
      (event) => {
        if (!zone.isConnected || !event.dataTransfer?.types.includes('Files')) return
        event.preventDefault()
        zone.classList.toggle('over', type === 'dragover')
        if (type === 'drop') take([...event.dataTransfer.files])
      },
      { signal },
    )
  }
  return zone
}
