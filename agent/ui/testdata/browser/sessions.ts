// These tests cover what a token is offered, and the end of its session.
import assert from 'node:assert/strict'
import { choose, dialog, page, press, region, result, shows, test } from './browser.js'
import { dashboard, first } from './cluster.js'
import { load, remove } from './steps.js'

const teamToken = (name: string, claims: object) =>
  first.createToken('access', { name, role: 'write', prefixes: [`gateway/routes/${name}-*`], ...claims })

test(
  'a team’s example is valid, and the next team sees nothing of it',
  async () => {
    const red = await teamToken('red', { hosts: ['red.test'], paths: ['/red/**'] })
    const blue = await teamToken('blue', { hosts: ['blue.test'] })
    await load('routes', red)
    await press('New route')
    await dialog.getByLabel('Id', { exact: true }).fill('red-secret')
    await choose('Review')
    await choose('Save')
    await shows(result, 'is live')
    assert.match(JSON.stringify(await first.call('GET', '/v1/kv/gateway/routes/red-secret')), /red\.test/)

    await load('routes/red-secret')
    await press('Edit')
    await shows(dialog, 'red-secret')
    await first.call('DELETE', '/v1/access/red?timeout=3m')
    await page.getByLabel('Token').fill(blue)
    await press('Sign in')
    await shows(region('Needs attention'), 'Your routes')
    assert.doesNotMatch(page.url() + (await page.content()), /red-secret|red\.test/)
    const headers = { Authorization: `Bearer ${blue}` }
    assert.equal((await fetch(`${dashboard}/../v1/kv/gateway/routes/red-secret`, { headers })).status, 403)
    await remove('routes/red-secret')
  },
  /status of 401/,
)

test('a token that may only read is offered no change', async () => {
  const token = await first.createToken('access', { name: 'reader', role: 'read' })
  const changes = page.getByRole('button', { name: /^(New|Edit|Delete|Drain|Undrain|Purge|Start|Dismiss)/ })
  for (const [path, loaded] of Object.entries({ routes: 'catalog', 'routes/prices': 'gateway/routes/prices', 'clusters/orders': 'orders-1' })) {
    await load(path, token)
    await shows(page.getByRole('main'), loaded)
    assert.deepEqual(await changes.allInnerTexts(), [], path)
  }
  const headers = { Authorization: `Bearer ${token}` }
  assert.equal((await fetch(`${dashboard}/../v1/kv/gateway/routes/prices`, { method: 'DELETE', headers })).status, 403)
  await load('', '')
})
