// These tests open the dashboard of a node on another host: directly, with a client certificate, and through a proxy.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { after } from 'node:test'
import type { Page } from 'playwright-core'
import { page, press, shows, test } from './browser.js'
import { Agent, atEnd, cleanUp, eventually, patience } from './nodes.js'

after(cleanUp)

const { NODE_IP: ip, CLIENTS: clients } = process.env
const origin = `https://${ip}:8500`
const flags = ['--admin', ':8500', '--admin-cert', 'admin.pem', '--admin-client-ca', `${clients}/clients.pem`]
const node = await new Agent('remote', ['--http', `${ip}:8080`, ...flags]).ready()
await node.set({ 'routes/shop': { path: '/shop', respond: { body: 'open' } } })
const token = await node.createToken('access', { name: 'operator', role: 'write' })

async function signIn(url: string): Promise<void> {
  await page.goto(url)
  await page.getByLabel('Token').fill(token)
  await press('Sign in')
}

/** Starts a maintenance on the overview, and checks that clients get it, and whom the node names as its author. */
async function closeGateway(on: Page, author: RegExp): Promise<void> {
  assert.equal(await node.get('/shop'), '200 open')
  await on.getByRole('button', { name: 'Start maintenance' }).press('Enter')
  await on.getByRole('dialog').getByLabel('Reason').fill('A test')
  await on.getByRole('dialog').getByRole('button', { name: 'Start maintenance' }).press('Enter')
  await eventually(async () => assert.match(await node.get('/shop'), /^503/))
  const { maintenance } = await node.call<{ maintenance: { by: string }[] }>('GET', '/v1/maintenance')
  assert.match(String(maintenance[0]?.by), author)
  await node.call('DELETE', '/v1/maintenance?timeout=3m')
}

test(
  'an operator signs in over TLS',
  async () => {
    await signIn(origin)
    await closeGateway(page, /operator/)
  },
  /status of 401/,
)

test('a client certificate needs no token', async () => {
  const certificate = { origin, certPath: `${clients}/ann.pem`, keyPath: `${clients}/ann.key` }
  const browser = page.context().browser()
  assert.ok(browser)
  const own = await browser.newPage({ ignoreHTTPSErrors: true, clientCertificates: [certificate] })
  own.setDefaultTimeout(patience)
  await own.goto(origin)
  await shows(own.getByRole('banner'), 'Live')
  await closeGateway(own, /ann/)
  await own.close()
})

test(
  'an operator signs in through a proxy with HTTPS',
  async () => {
    const pem = await readFile('other.pem')
    const proxy = createServer({ cert: pem, key: pem }, (incoming, response) => {
      const { method, headers, url: path } = incoming
      const outgoing = request(origin, { method, headers, path, rejectUnauthorized: false }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
      )
      incoming.pipe(outgoing).on('error', () => response.destroy())
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    atEnd(() => proxy.close().closeAllConnections())
    await signIn(`https://127.0.0.1:${(proxy.address() as AddressInfo).port}/ui/`)
    await closeGateway(page, /operator/)
  },
  /status of 401/,
)
