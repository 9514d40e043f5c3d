// These tests cover the page of consumers.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { dialog, go, inspect, page, press, result, row, shows, test } from './browser.js'
import { first } from './cluster.js'
import { eventually } from './nodes.js'

async function statusFor(key: string): Promise<number> {
  const response = await fetch(`http://${first.listeners.http}/paid`, { headers: { 'X-API-Key': key } })
  await response.text()
  return response.status
}

test('a consumer is found, reset and revoked', async () => {
  const consumer = (key: string): object => ({
    keys: [createHash('sha256').update(key).digest('hex')],
    routes: ['paid'],
    limits: { rate: 'free' },
  })
  await first.set({
    'policies/free': { by: 'caller', quota: { limit: 2 } },
    'routes/paid': { path: '/paid', respond: {}, credentials: { apiKey: {} } },
    'consumers/acme': consumer('a'),
    'consumers/globex': consumer('g'),
  })
  await eventually(async () => assert.equal(await statusFor('g'), 429))
  await go('Consumers')
  await shows(row('').first(), /globex.*100%/)
  await inspect('consumers')
  await page.getByRole('searchbox').fill('GLOB')
  await press('Search')
  await row('acme').waitFor({ state: 'detached' })

  await press('Reset globex')
  await dialog.getByRole('button', { name: 'Reset' }).press('Enter')
  await shows(result, 'The quotas of globex are reset on')
  assert.equal(await statusFor('g'), 200)
  await press('Revoke globex')
  await dialog.getByRole('button', { name: 'Revoke' }).press('Enter')
  await shows(row('globex'), 'revoked')
  assert.equal(await statusFor('g'), 401)
  await first.call('DELETE', '/v1/kv/gateway/routes/paid?timeout=3m')
})
