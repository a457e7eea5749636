/** The entry point for Node.js. Before 20.16 and 22.3, `recordOf` cannot load the verifier on demand, so it is loaded here. */

import { existsSync, readFileSync } from 'node:fs'
import { useWasm } from './index.js'

export * from './index.js'

// A bundler may have dropped the URL or the file. The application then calls `useWasm` itself.
if (!Reflect.has(process, 'getBuiltinModule') && import.meta.url) {
  const wasm = new URL('./quorate.wasm', import.meta.url)
  if (existsSync(wasm)) useWasm(readFileSync(wasm))
}
