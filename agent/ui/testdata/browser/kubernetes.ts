// This test compares the pages for routes from Kubernetes with what clients get.
import assert from 'node:assert/strict'
import { after } from 'node:test'
import { go, inspect, page, press, region, row, shows, test } from './browser.js'
import { Agent, cleanUp, eventually } from './nodes.js'

after(cleanUp)

const node = await new Agent('kubernetes', ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0', '--kubernetes-controller']).ready()

test('a route from an Ingress names its resource, and offers no change', async () => {
  await page.goto(`http://${node.listeners.admin}/ui/#/routes`)
  await shows(row('/moved'), 'default/moved')
  await eventually(async () => assert.match(await node.get('/moved'), /^301/))
  await page.getByLabel('URL', { exact: true }).fill('/moved')
  await press('Explain')
  await shows(region('Explain a URL'), /responds with 301.*taken by route \S+ of .*default\/moved/)
  await inspect('routes from Kubernetes')

  await go(await row('/moved').getByRole('link').first().innerText())
  await shows(page.locator('.heading'), /generated from .*default\/moved. Change it in Kubernetes/)
  assert.equal(await page.getByRole('button', { name: /^(Edit|Delete)$/ }).count(), 0)
})
