// These tests release a version that answers only 500 to a part of a route's clients.
import assert from 'node:assert/strict'
import { createServer, get } from 'node:http'
import { after } from 'node:test'
import { firstScreenNames, inspect, page, region, shows, test } from './browser.js'
import { Agent, atEnd, cleanUp, listen } from './nodes.js'

after(cleanUp)

const backend = (status: number): Promise<string> => listen(createServer((_, response) => response.writeHead(status).end()))
const node = await new Agent('split', ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0']).ready()
node.token = await node.createToken('access', { name: 'deploy', role: 'admin' })
const open = (path: string): Promise<unknown> => page.goto(`http://${node.listeners.admin}/ui/#/${path}`)

await node.set({
  'clusters/stable': { destinations: { a: await backend(200) } },
  'clusters/trial': { destinations: { a: await backend(500) } },
  'clusters/unused': {},
})
const split = [{ cluster: 'stable', weight: 3 }, { cluster: 'trial', weight: 1 }, { cluster: 'unused', weight: 0 }]
await node.set({ 'routes/shop': { path: '/shop', split } })
const timer = setInterval(() => get(`http://${node.listeners.http}/shop`, (r) => r.resume()).on('error', () => {}), 100)
atEnd(() => clearInterval(timer))

test('the route shows its clusters side by side', async () => {
  await open('routes/shop')
  const rows = region('Traffic by cluster').locator('tr')
  await shows(rows, /^stableweight 37[\d.]+%.*s0%$/)
  await shows(rows, /^trialweight 12[\d.]+%.*s100%$/)
  await shows(rows, /^unusedweight 0–+$/)
  await inspect('split')
})

test('the page of each cluster has only its own responses', async () => {
  for (const [id, own, other] of [['trial', /5xx/, /2xx/], ['stable', /2xx/, /5xx/]] as const) {
    await open(`clusters/${id}`)
    await shows(page.locator('h1'), id)
    await shows(region('Requests/s'), own)
    assert.doesNotMatch(await region('Requests/s').innerText(), other)
  }
})

test('the first screen names the cluster and the change', async () => {
  await open('')
  await firstScreenNames('canary', /failures come from cluster trial.*routes\/shop/)
})
