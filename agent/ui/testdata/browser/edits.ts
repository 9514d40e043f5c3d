// These tests check that no change is made unseen or in part, and cover the way to a change and back.
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { after } from 'node:test'
import { choose, dialog, go, inspect, page, press, region, result, shows, test } from './browser.js'
import { Agent, cleanUp, eventually, listen } from './nodes.js'

after(cleanUp)

const node = await new Agent('edits', ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0']).ready()
const backends = [await listen(createServer((_, response) => void response.end('backend')))]
const value = dialog.getByLabel('Value')
const id = dialog.getByLabel('Id', { exact: true })
const responding = (path: string, body: string): object => ({ path, respond: { body } })

async function open(path: string): Promise<void> {
  await page.goto('about:blank')
  await page.goto(`http://${node.listeners.admin}/ui/#/${path}`)
}

async function review(route: object): Promise<void> {
  await value.fill(JSON.stringify(route))
  await choose('Review')
  await shows(dialog, 'Review the change')
}

/** A form that has been sent is busy or closed at once. */
async function isStillUnderReview(): Promise<void> {
  assert.equal(await dialog.locator('button.primary:not([aria-disabled])').count(), 1)
  assert.match(await dialog.innerText(), /Review the change/)
}

test('a second Enter or click saves nothing', async () => {
  await open('routes')
  await press('New route')
  await value.fill(JSON.stringify(responding('/twice', 'twice')))
  await id.fill('twice')
  await id.press('Enter')
  await shows(dialog, 'Review the change')
  await page.keyboard.press('Enter')
  await isStillUnderReview()
  const save = dialog.getByRole('button', { name: 'Save' })
  await save.hover()
  await page.mouse.down({ clickCount: 2 })
  await page.mouse.up({ clickCount: 2 })
  await isStillUnderReview()
  assert.match(await node.get('/twice'), /^404/)
  await save.click()
  await shows(result, 'is live')
  assert.equal(await node.get('/twice'), '200 twice')

  await go('twice')
  await press('Delete')
  await shows(dialog, 'Review the change')
  await page.keyboard.press('Enter')
  await isStillUnderReview()
  assert.equal(await node.get('/twice'), '200 twice')
})

test('the page of a deleted route links to its history', async () => {
  await choose('Delete')
  await shows(region('Live state'), 'This route does not exist')
  await page.getByRole('main').getByRole('link', { name: 'History' }).press('Enter')
  await shows(page.locator('.diff caption'), 'gateway/routes/twice delete')
})

test('the removal of credentials must be accepted', async () => {
  const route = { path: '/books/{**rest}', backends }
  await node.set({ 'routes/books': { ...route, credentials: { apiKey: {} } } })
  await open('routes/books')
  await press('Edit')
  await review(route)
  await shows(dialog.getByRole('alert'), 'keep credentials: {"apiKey":{}}')
  assert.equal(await dialog.locator('.notice.warn', { hasText: 'credentials' }).count(), 0)
  await choose('Save')
  await isStillUnderReview()
  assert.match(await node.get('/books/1'), /^401/)
  await dialog.getByLabel('Open these requests: /books/{**rest}').press('Space')
  await choose('Save')
  await shows(result, 'is live')
  assert.equal(await node.get('/books/1'), '200 backend')
})

test('the undo in the history of a route offers the other keys', async () => {
  await node.set({ 'routes/left': responding('/left', 'old'), 'routes/right': responding('/right', 'old') })
  await node.set({ 'routes/left': responding('/left', 'new'), 'routes/right': responding('/right', 'new') }, 'Paint both doors')
  await open('history/left')
  await press('Undo this change')
  await shows(dialog, /changes 1 key.*also changed gateway\/routes\/right/)
  await inspect('undo')
  await choose('Undo all keys')
  await shows(dialog, 'changes 2 keys')
  await choose('Undo')
  await shows(result, 'is live')
  assert.deepEqual([await node.get('/left'), await node.get('/right')], ['200 old', '200 old'])
})

test('the second click on a button that closes the dialog does not reach the page', async () => {
  await open('routes/left')
  await press('Edit')
  await dialog.getByRole('button', { name: 'Cancel' }).click()
  await page.getByRole('link', { name: 'Clusters', exact: true }).hover()
  await page.mouse.down({ clickCount: 2 })
  await page.mouse.up({ clickCount: 2 })
  assert.match(await page.evaluate(() => location.hash), /routes\/left/)
})

test('the reason of an abandoned edit does not return', async () => {
  await open('routes/left')
  await press('Edit')
  await review(responding('/left', 'abandoned'))
  await dialog.getByLabel('Reason').fill('A bad idea')
  await page.keyboard.press('Escape')
  await press('Edit')
  await review(responding('/left', 'wanted'))
  await choose('Save')
  await shows(result, 'is live')
  assert.equal(await node.get('/left'), '200 wanted')
  assert.doesNotMatch(JSON.stringify(await node.call('GET', '/v1/history')), /A bad idea/)
})

test('a node without a gateway names the gateway that has a local maintenance', async () => {
  const join = await node.createToken('tokens', { role: 'edge' })
  const host = await new Agent('host', ['--no-gateway', '--join', join, '--admin', '127.0.0.1:0']).ready()
  await node.call('PUT', '/v1/maintenance/books?local=1', { enabled: true })
  await page.goto(`http://${host.listeners.admin}/ui/#/clusters/books`)
  const banner = page.locator('.notice', { hasText: /Maintenance of cluster books.*no end time/ })
  assert.match(await banner.innerText(), /on node edits/)
  assert.match(await node.get('/books/1'), /^503/)
  await node.call('DELETE', '/v1/maintenance/books?local=1')
  await open('routes')
})

test('Back closes the editor', async () => {
  await go('Routes', 'right')
  await press('Edit')
  await value.waitFor()
  await page.goBack()
  await dialog.waitFor({ state: 'hidden' })
})

test(
  'the filter of the history finds a part of a key or a reason',
  async () => {
    await go('History')
    for (const [filter, revisions] of Object.entries({ '/books': 2, 'BOTH doors': 1, 'routes/twi': 2 })) {
      await page.getByRole('searchbox').fill(filter)
      await press('Filter')
      await eventually(async () => assert.equal(await region('Revisions').locator('li').count(), revisions, filter))
    }
    await page.getByRole('searchbox').fill('a '.repeat(200))
    await press('Filter')
    await shows(page.locator('.heading form').getByRole('alert'), 'at most 250 characters')
    assert.match(await page.getByRole('banner').innerText(), /Live/)
  },
  /status of 400/,
)

test(
  'a team signs in with a pasted header, learns its prefix, and leaves nothing to the next one',
  async () => {
    const team = (name: string): Promise<string> =>
      node.createToken('access', { name, role: 'write', prefixes: [`gateway/routes/${name}-*`], hosts: [`${name}.test`] })
    const [red, blue] = [await team('red'), await team('blue')]
    await node.set({ 'routes/red-secret': { hosts: ['red.test'], ...responding('/secret', 'red') } })
    await page.setExtraHTTPHeaders({ Via: '1.1 proxy' }) // the node then needs a token
    await open('routes')
    async function signIn(token: string): Promise<void> {
      await page.getByLabel('Token').fill(token)
      await press('Sign in')
    }
    await signIn('nonsense')
    await shows(page.getByRole('alert'), 'the token is wrong')
    await signIn(`Bearer ${red}`)
    await press('New route')
    await shows(dialog, 'may only use red-*')
    await id.fill('shop')
    await choose('Review')
    await shows(dialog.locator('.field').getByRole('alert'), 'Id: your token may only use red-*')
    await choose('Cancel')
    await go('red-secret', 'Clusters')
    await press('Sign out')
    await signIn(blue)
    await shows(region('Needs attention'), 'Your routes')
    await page.goBack()
    await eventually(async () => assert.doesNotMatch(page.url() + (await page.content()), /red-secret/))
    await shows(page.locator('h1'), 'Overview')
  },
  /status of 401/,
)
