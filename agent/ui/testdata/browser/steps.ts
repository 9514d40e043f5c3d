// This file contains the steps that the tests of dialogs share.
import { page } from './browser.js'
import { dashboard, first } from './cluster.js'

let loads = 0

/** Loads a page anew, so that a test doesn't wait for the next poll. */
export async function load(path: string, token?: string): Promise<void> {
  if (token !== undefined) {
    // Only when the present page ends, because its polls would use the token too.
    await page.evaluate((value) => {
      addEventListener('pagehide', () => sessionStorage.setItem(`grapevine.token:${location.pathname}`, value))
    }, token)
  }
  await page.goto(`${dashboard}/?load=${++loads}#/${path}`)
}

export const stored = (key: string) => first.call<{ modRev: string }>('GET', `/v1/kv/gateway/${key}?detail=1`)

export async function remove(...keys: string[]): Promise<void> {
  await first.call('POST', '/v1/txn?wait=all&timeout=3m', { then: keys.map((key) => ({ delete: { key: `gateway/${key}` } })) })
}

export const responding = (id: string, body: string) => ({ path: `/${id}`, respond: { body } })
