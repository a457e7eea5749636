/** Greys the results of a view once they are too old to describe the present, and says how old they are. */

import { type Child, fill, h } from './dom.js'

/** As long as the verifier accepts a cosignature. */
const CURRENT_MS = 300_000

export class Aging {
  private readonly notice = h('p', { class: 'age' })
  private readonly content = h('div', { class: 'stack' })
  readonly element = h('div', {}, this.notice, this.content)
  /** By the wall clock, which unlike timers goes on while the device sleeps. */
  private since = Date.now()
  private currentMs = CURRENT_MS

  constructor(signal?: AbortSignal) {
    const timer = setInterval(() => this.update(), 1000)
    signal?.addEventListener('abort', () => clearInterval(timer))
    // Browsers slow down the timers of a hidden tab.
    document.addEventListener('visibilitychange', () => this.update(), { signal })
  }

  fill(...children: Child[]): HTMLElement {
    fill(this.content, children)
    return this.element
  }

  /** Notes that the view has a new result, which is current for `currentMs`. */
  renew(currentMs = CURRENT_MS): void {
    this.since = Date.now()
    this.currentMs = currentMs
    this.update()
  }

  update(): void {
    const ageMs = Date.now() - this.since
    const isOld = ageMs > this.currentMs && !!this.content.querySelector('.verdict, td, pre')
    this.element.classList.toggle('old', isOld)
    fill(this.notice, isOld && `This result is ${duration(ageMs / 1000)} old, and may no longer be true.`)
  }
}

function duration(seconds: number): string {
  const [unit, size] = seconds < 120 ? ['seconds', 1] : seconds < 7200 ? ['minutes', 60] : ['hours', 3600]
  return `${Math.floor(seconds / size)} ${unit}`
}
