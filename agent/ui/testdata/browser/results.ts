// These tests compare the result of a dialog with what clients get.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { choose, dialog, inspect, page, press, result, shows, test } from './browser.js'
import { first, healthy, second } from './cluster.js'
import { eventually, listen } from './nodes.js'
import { load, remove, responding, stored } from './steps.js'

const wait = 'wait=all&timeout=3m'
const drainOf = (name: string) => `/v1/instances/${name}/drain?timeout=3m`
const maintain = (reason: string) => first.call('PUT', `/v1/maintenance/stock?${wait}`, { enabled: true, reason })

/** Announces an instance that answers with its name. It leaves the response to a POST to the test. */
async function announce(routeId: string, instanceId: string, fields = {}) {
  const server = createServer((request, response) => void (request.method === 'POST' || response.end(instanceId)))
  await first.announce({ routeId, instanceId, path: `/${routeId}`, address: await listen(server), ...fields })
  return server
}

/** Returns the different responses to some requests. */
async function responses(path: string): Promise<string[]> {
  return [...new Set(await Promise.all(Array.from({ length: 10 }, () => first.get(path))))]
}

async function undrain(instance: string, message: RegExp): Promise<void> {
  await first.call('POST', drainOf(`stock/${instance}`))
  await load('clusters/stock')
  await press(`Undrain ${instance}`)
  await choose('Undrain')
  await shows(result, message)
  assert.doesNotMatch(await result.innerText(), /gets requests again/)
}

test('an undrained instance that gets no requests says why', async () => {
  await announce('stock', 'well')
  await announce('stock', 'idle', { weight: 0 })
  await announce('stock', 'sick', { status: 'unhealthy' })
  await undrain('idle', /gets no requests: its weight is 0/)
  await undrain('sick', /gets no requests.*unhealthy/)
  assert.deepEqual(await responses('/stock'), ['200 well'])
  await maintain('Inventory')
  await undrain('well', /gets no requests until the maintenance ends/)
  assert.match(await first.get('/stock'), /^503/)
})

test('a maintenance that has been replaced is not ended', async () => {
  await press('End maintenance')
  await shows(dialog, /deploy has started.*Inventory/)
  await maintain('Repair')
  await choose('End maintenance')
  await shows(dialog.getByRole('alert'), /replaced.*deploy.*Repair.*Nothing was written/)
  assert.match(await first.get('/stock'), /^503.*Repair/s)
})

async function endMaintenance(why: RegExp): Promise<void> {
  await load('clusters/stock')
  await press('End maintenance')
  await shows(dialog, why)
  await choose('End maintenance')
  await shows(result, 'has ended')
  assert.match(await result.innerText(), why)
}

test('the end of a maintenance says why clients still get 503', async () => {
  await eventually(() => second.call('PUT', '/v1/maintenance/stock?local=1', { enabled: true }))
  await endMaintenance(/node node-2 still rejects requests/)
  assert.match(await second.get('/stock'), /^503/)
  assert.equal(await first.get('/stock'), '200 well')
  await second.call('DELETE', '/v1/maintenance/stock?local=1')

  for (const scope of [wait, 'local=1']) {
    await first.call('PUT', `/v1/maintenance/stock?${scope}`, { enabled: true })
    for (const instance of ['well', 'sick']) await first.call('POST', drainOf(`stock/${instance}`))
    await endMaintenance(/no usable destination, so clients still receive 503/)
    assert.match(await first.get('/stock'), /^503/)
  }
})

test('a drain says what it waits for, and how it ends', async () => {
  const server = await announce('report', 'slow')
  await eventually(async () => assert.equal(await second.get('/report'), '200 slow'))
  const arrival = once(server, 'request')
  const answer = fetch(`http://${second.listeners.http}/report`, { method: 'POST' })
  const [, pending] = (await arrival) as [unknown, ServerResponse]
  await announce('report', 'other')
  async function drain() {
    await load('clusters/report')
    await press('Drain slow')
    await choose('Drain')
    await shows(dialog, /Don’t stop slow yet.*node-2: .*not yet answered a write/)
  }
  await drain()
  await first.call('DELETE', drainOf('report/slow'))
  await shows(result, 'Somebody has undone the drain of slow')
  await eventually(async () => assert.ok((await responses('/report')).includes('200 slow')))

  await drain()
  await inspect('drain')
  await choose('Close')
  pending.end('done')
  assert.equal(await (await answer).text(), 'done')
  await press('Progress of slow')
  await shows(result, /slow is drained on 3 of 3 nodes. It is safe to stop it/)
  assert.deepEqual(await responses('/report'), ['200 other'])
})

test('a new cluster says that it takes the requests of a service', async () => {
  await load('clusters')
  await press('New cluster')
  await dialog.getByLabel('Id', { exact: true }).fill('report')
  await dialog.getByLabel('Value').fill(`destinations: {a: "${healthy}"}`)
  await choose('Review')
  await shows(dialog, 'takes all requests from the announced instances of service "report"')
  await choose('Save')
  await shows(result, 'is live')
  assert.deepEqual(await responses('/report'), ['200 backend'])
  await remove('clusters/report')
})

test(
  'a second Save after a lost response finds the value stored',
  async () => {
    await first.set({ 'routes/lost': responding('lost', 'old') })
    for (const loss of ['connection', 'proxy']) {
      await load('routes/lost')
      await press('Edit')
      await dialog.getByLabel('Value').fill(JSON.stringify(responding('lost', loss)))
      await choose('Review')
      await shows(dialog.locator('ins'), loss)
      await page.route(
        /v1\/kv\/gateway\/routes\/lost\?/,
        async (route) => {
          await route.fetch()
          await (loss === 'proxy' ? route.fulfill({ status: 502, json: { message: 'Bad Gateway' } }) : route.abort())
        },
        { times: 1 },
      )
      await choose('Save')
      await shows(dialog.getByRole('alert'), 'The change may have been made')
      assert.equal(await first.get('/lost'), `200 ${loss}`)
      await choose('Save')
      await shows(result, `stored already, in revision ${(await stored('routes/lost')).modRev.split('.')[1]}.`)
    }
    await remove('routes/lost')
  },
  /status of (412|502)|ERR_FAILED/,
)
