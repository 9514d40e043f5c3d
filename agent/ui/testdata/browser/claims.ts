// These tests compare the states and warnings on pages with what clients get.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import { after } from 'node:test'
import { choose, dialog, inspect, page, press, region, result, row, shows, test } from './browser.js'
import { Agent, cleanUp, eventually, listen } from './nodes.js'

after(cleanUp)

const [listed, spare] = [await backend('listed'), await backend('spare')]
const file = {
  clusters: { filed: { destinations: { a: listed.address, b: spare.address } } },
  routes: { filed: { path: '/filed', cluster: 'filed' } },
}
await writeFile('claims.json', JSON.stringify(file))
const flags = ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0', '--config', 'claims.json']
const node = await new Agent('here', flags).ready()
const other = await new Agent('there', [...flags, '--join', await node.createToken('tokens', { role: 'edge' })]).ready()
const main = page.getByRole('main')

async function open(path: string): Promise<void> {
  await page.goto('about:blank')
  await page.goto(`http://${node.listeners.admin}/ui/#/${path}`)
}

const serves = (path: string, response: RegExp, gateway = node): Promise<void> =>
  eventually(async () => assert.match(await gateway.get(path), response))

/** Starts a backend that answers with its name. */
async function backend(name: string): Promise<{ server: Server; address: string }> {
  const server = createServer((_, response) => void response.end(name))
  return { server, address: await listen(server) }
}

const stop = (server: Server): void => server.close().closeAllConnections()

test('backends that stop during a maintenance are not answering, and its end says so', async () => {
  const { server, address } = await backend('shop')
  await node.set({ 'routes/shop': { path: '/shop', backends: [address] } })
  await open('clusters/shop')
  await eventually(async () => {
    assert.equal(await node.get('/shop'), '200 shop')
    assert.match(await row(address).innerText(), /answering/)
  })
  await shows(row(address), 'remove it from the route shop')
  await press('Start maintenance')
  await dialog.getByLabel('Reason').fill('A new disk')
  await dialog.getByLabel('Ends after').fill('5h')
  await choose('Start maintenance')
  await shows(result, 'The maintenance of cluster shop has started')
  stop(server)
  await result.waitFor({ state: 'detached' })
  await shows(row(address), /unknown.*Its last response was .*\d+ (s|min) ago/)
  assert.equal(await row(address).locator('.good').count(), 0)
  await press('End maintenance')
  await shows(dialog, /these backends don't accept connections/)
  await choose('End maintenance')
  await shows(result, 'has ended')
  assert.match(await node.get('/shop'), /^50[23]/)
})

test('the drain of the last working destination has a warning', async () => {
  const [working, stopped] = [await backend('working'), await backend('stopped')]
  stop(stopped.server)
  await node.set({
    'clusters/pair': { destinations: { a: working.address, b: stopped.address } },
    'routes/pair': { path: '/pair', cluster: 'pair' },
  })
  await serves('/pair', /^200 working/)
  await open('clusters/pair')
  await press(`Drain ${working.address}`)
  await shows(dialog, 'no other usable destination of pair')
  await choose('Save')
  await shows(result, 'is live')
  assert.match(await node.get('/pair'), /^50[23]/)
  await shows(row(working.address), 'Undrain')
  await press(`Drain ${stopped.address}`)
  await shows(dialog, 'without a usable destination')
  await choose('Cancel')
})

test('so has the command for a cluster in a file', async () => {
  stop(spare.server)
  await serves('/filed', /^200 listed/)
  await open('clusters/filed')
  await press(`Drain ${listed.address}`)
  await shows(dialog, /no other usable destination of filed.*A file defines this cluster/)
  await node.call('PATCH', '/v1/kv/gateway/clusters/filed?wait=all&timeout=3m', { destinations: { a: { status: 'draining' } } })
  assert.match(await node.get('/filed'), /^50[23]/)
})

test('a local maintenance of another node has a banner', async () => {
  await node.set({ 'routes/blog': { path: '/blog', backends: [(await backend('blog')).address] } })
  await eventually(() => other.call('PUT', '/v1/maintenance/blog?local=1', { enabled: true }))
  await open('clusters/blog')
  const banner = page.locator('.notice', { hasText: 'Maintenance of cluster blog on node there' })
  await shows(banner, 'agent maintenance off blog --local --node there')
  assert.match(await other.get('/blog'), /^503/)
  assert.equal(await node.get('/blog'), '200 blog')
  await other.call('DELETE', '/v1/maintenance/blog?local=1')
  await banner.waitFor({ state: 'detached' })
})

const explained = region('Explain a URL')

async function explain(url: string, client = ''): Promise<void> {
  await page.getByLabel('URL', { exact: true }).fill(url)
  await page.getByLabel('Client’s address').fill(client)
  await press('Explain')
}

test('an explanation has the conditions on the client, and all parts of a split', async () => {
  const [blue, green] = [(await backend('blue')).address, (await backend('green')).address]
  await node.set({
    'routes/office': { path: '/office', backends: [blue], ipAllowList: ['10.0.0.0/8'] },
    'routes/near': { path: '/near', backends: [blue], clients: ['127.0.0.0/8'] },
    'clusters/blue': { destinations: { a: blue } },
    'clusters/green': { destinations: { a: green } },
    'routes/both': { path: '/both', split: [{ cluster: 'blue', weight: 3 }, { cluster: 'green', weight: 1 }] },
  })
  await open('routes')
  await explain('/office')
  await shows(explained, /depends on the client's address.*Some clients get 403/)
  await inspect('explanation')
  await explain('/office', '127.0.0.1')
  await shows(explained, 'responds with 403 client_not_allowed')
  assert.match(await node.get('/office'), /^403/)
  await explain('/near', '127.0.0.1')
  await shows(explained, new RegExp(`Cluster near gets GET /near.*Destination ${blue}`))
  assert.equal(await node.get('/near'), '200 blue')
  await explain('/both')
  await shows(explained, /One of 2 clusters gets GET \/both.*75% to blue.*25% to green/)
  await serves('/both', /^200 blue/)
  await serves('/both', /^200 green/)
})

test('29 of 100 requests are 29%', async () => {
  await node.set({
    'policies/free': { by: 'caller', quota: { limit: 100 } },
    'routes/paid': { path: '/paid', respond: {}, credentials: { apiKey: {} } },
    'consumers/acme': { keys: [createHash('sha256').update('a').digest('hex')], routes: ['paid'], limits: { rate: 'free' } },
  })
  for (let i = 0; i < 29; i++) {
    const response = await fetch(`http://${node.listeners.http}/paid`, { headers: { 'X-API-Key': 'a' } })
    assert.equal(`${response.status}${await response.text()}`, '200')
  }
  await open('consumers')
  await shows(row('acme').locator('[data-title=Used]'), /^29%/)
})

const announce = async (agent: Agent, instanceId: string) =>
  agent.announce({ routeId: 'pay', instanceId, path: '/pay', address: (await backend(instanceId)).address })

let lease: Awaited<ReturnType<typeof announce>>

test('an instance that a colleague undrains is no longer safe to stop', async () => {
  lease = await announce(node, 'pay-1')
  await announce(other, 'pay-2')
  await serves('/pay', /^200 pay-2/)
  await open('clusters/pay')
  await press('Drain pay-1')
  await choose('Drain')
  await shows(result, 'It is safe to stop it')
  await node.call('DELETE', '/v1/instances/pay/pay-1/drain?timeout=3m')
  await serves('/pay', /^200 pay-1/)
  await shows(result, 'Somebody has undone the drain of pay-1')
})

test('an instance on a drained host has no buttons, and a warning while it stands in', async () => {
  await eventually(() => other.call('POST', '/v1/drain', {}))
  await open('clusters/pay')
  await shows(row('pay-2'), /Its host there is drained.*agent undrain --node there/)
  assert.equal(await row('pay-2').getByRole('button').count(), 0)
  const { notices } = await node.call<{ notices: object[] }>('DELETE', '/v1/instances/pay/pay-2/drain?timeout=3m')
  assert.match(JSON.stringify(notices), /still drains.*agent undrain --node there/)
  assert.equal(await node.get('/pay'), '200 pay-1')
  const warning = /switching off there would now stop the service/
  assert.doesNotMatch((await main.innerText()) + JSON.stringify(await node.call('GET', '/v1/stats?attention=1')), warning)
  await inspect('drained host')

  lease.destroy()
  await serves('/pay', /^200 pay-2/)
  await shows(main, warning)
  await open('')
  await shows(region('Needs attention'), warning)
})
