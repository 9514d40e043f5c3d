// These tests cover tokens, large tables and failing nodes.
import assert from 'node:assert/strict'
import { press, dialog, go, inspect, page, region, shows, test } from './browser.js'
import { dashboard, first, healthy, startCanary, third } from './cluster.js'
import { Agent } from './nodes.js'

test(
  'a remote node without a gateway needs a token',
  async () => {
    const token = await first.createToken('access', { name: 'viewer', role: 'read' })
    const join = await first.createToken('tokens', { role: 'edge' })
    const remote = await new Agent('remote', [
      '--no-gateway',
      '--join',
      join,
      '--admin',
      '0.0.0.0:0',
      '--admin-cert',
      'admin.pem',
    ]).ready()
    const { rev } = await first.call<{ rev: string }>('GET', '/v1/status')
    await remote.call('GET', `/v1/kv?keys=1&atLeast=${rev}&timeout=3m`)
    await page.goto(`https://127.0.0.1:${remote.listeners.admin.split(':').at(-1)}/`)
    await page.getByLabel('Token').fill('wrong')
    await press('Sign in')
    await shows(page.getByRole('alert'), 'token')
    await inspect('sign-in')
    await page.getByLabel('Token').fill(token)
    await press('Sign in')
    await go('Routes', 'status')
    await startCanary({ body: 'not for viewers' }, 'Try an offer')
    await page.getByRole('link', { name: 'Show the canary' }).press('Enter')
    await shows(page.getByRole('main'), 'Try an offer')
    assert.equal(await page.getByRole('button', { name: 'Promote' }).count(), 0)
    await first.call('POST', '/v1/canary/abort?timeout=3m')
    await press('Sign out')
    await page.getByLabel('Token').waitFor()
    await page.goto(dashboard)
  },
  /status of 40[13]/,
)

test('a team sees and changes only what it owns', async () => {
  const prefixes = ['gateway/routes/search-*', 'gateway/clusters/search-*']
  const token = await first.createToken('access', { name: 'search', role: 'write', prefixes, hosts: ['search.test'] })
  await first.set({
    'clusters/search-web': { destinations: { a: healthy } },
    'routes/search-web': { hosts: ['search.test'], path: '/{**rest}', cluster: 'search-web', allowAnonymous: true },
  })
  await page.goto(dashboard)
  await page.evaluate((value: string) => sessionStorage.setItem(`grapevine.token:${location.pathname}`, value), token)
  await page.reload()
  await shows(page.getByRole('main'), '1 route ·')
  await shows(region('Needs attention'), 'Your routes and destinations have no problems')
  assert.equal(await page.getByRole('link', { name: 'Consumers' }).count(), 0)
  assert.equal(await page.getByRole('button', { name: 'Start maintenance' }).count(), 0)
  for (const section of ['Routes', 'History', 'Clusters']) {
    await go(section)
    await shows(page.getByRole('main'), 'search-web')
    assert.doesNotMatch(await page.getByRole('main').innerText(), /catalog/)
  }
  await go('search-web')
  await press('Start maintenance')
  await dialog.getByLabel('Reason').fill('A new index')
  await dialog.getByRole('button', { name: 'Start maintenance' }).press('Enter')
  await shows(page.getByRole('main'), 'Maintenance of cluster search-web')
  await first.call('DELETE', '/v1/maintenance/search-web?timeout=3m')
  await press('Sign out')
  await page.getByRole('link', { name: 'Consumers' }).waitFor()
})

test('many routes are paged and filtered', async () => {
  const count = Number(process.env.ROUTES)
  for (let from = 0; from < count; from += 500) {
    const ids = Array.from({ length: 500 }, (_, i) => `many-${from + i}`)
    await first.set(Object.fromEntries(ids.map((id) => [`routes/${id}`, { path: `/${id}`, cluster: 'catalog' }])))
  }
  await go('Routes')
  await page.getByRole('searchbox').fill('many')
  await press('Next')
  await shows(region('All routes'), `51–100 of ${count.toLocaleString('en')}`)
  assert.equal(await region('All routes').locator('tbody tr').count(), 50)
  await page.getByRole('searchbox').fill(`MANY-${count - 1} catalog`)
  assert.equal(await region('All routes').locator('tbody tr').count(), 1)
})

test('a hidden tab sends no requests', async () => {
  await page.clock.install()
  await page.reload()
  await shows(page.getByRole('banner'), 'Live')
  const requests = await page.evaluateHandle(() => {
    const counter = { sent: 0 }
    window.fetch = new Proxy(fetch, {
      apply: (send, _, args: Parameters<typeof fetch>) => (counter.sent++, send(...args)),
    })
    return counter
  })
  const setHidden = (hidden: boolean) =>
    requests.evaluate((counter, value) => {
      counter.sent = 0
      Object.defineProperty(document, 'hidden', { value, configurable: true })
      document.dispatchEvent(new Event('visibilitychange'))
    }, hidden)
  await setHidden(true)
  await page.clock.runFor(60_000)
  assert.equal((await requests.jsonValue()).sent, 0)
  await setHidden(false)
  assert.notEqual((await requests.jsonValue()).sent, 0)
})

test('a killed node is reported', async () => {
  await third.kill()
  await go('Overview')
  await shows(page.locator('.notice'), /statistics don’t include.*node-3/)
  await inspect('overview with a failed node')
})

test(
  'the page says when its own node is gone',
  async () => {
    await first.kill()
    await shows(page.getByRole('alert'), 'The node does not answer')
    await shows(page.getByRole('banner'), 'Outdated')
  },
  /net::ERR_/,
)
