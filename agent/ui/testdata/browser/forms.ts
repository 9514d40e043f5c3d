// These tests cover typed text, and the messages about it.
import assert from 'node:assert/strict'
import { choose, dialog, inspect, page, press, result, shows, test } from './browser.js'
import { first } from './cluster.js'
import { load, remove, responding, stored } from './steps.js'

const value = dialog.getByLabel('Value')
const alertAt = (label: string) => dialog.locator('.field', { has: page.getByLabel(label) }).getByRole('alert')

test('an unchanged value is not written', async () => {
  await first.set({ 'routes/note': responding('note', 'first') })
  const before = await stored('routes/note')
  await load('routes/note')
  await press('Edit')
  await choose('Review')
  await shows(result, 'stored already')
  assert.equal((await stored('routes/note')).modRev, before.modRev)
})

test(
  'Escape, Back and a conflict keep the text, and Cancel discards it',
  async () => {
    const text = JSON.stringify(responding('note', 'mine'))
    await press('Edit')
    await value.fill('abandoned')
    await choose('Cancel')
    await press('Edit')
    assert.match(await value.inputValue(), /first/)
    await value.fill(text)
    await page.keyboard.press('Escape')
    await first.set({ 'routes/note': responding('note', 'second') })
    await press('Edit')
    await shows(dialog, 'text that you typed earlier')
    await choose('Review')
    await shows(dialog, /Someone else has changed this.*second.*mine/s)
    await dialog.getByLabel('Reason').fill('My reason')
    await first.set({ 'routes/note': responding('note', 'third') })
    await choose('Save')
    await shows(dialog.getByRole('alert'), 'Go back to your text')
    assert.equal(await first.get('/note'), '200 third')
    await choose('Back')
    assert.equal(await value.inputValue(), text)
    await choose('Review')
    await shows(dialog.locator('del'), 'third')
    assert.equal(await dialog.getByLabel('Reason').inputValue(), 'My reason')
    await choose('Save')
    await shows(result, 'is live')
    assert.equal(await first.get('/note'), '200 mine')
    await remove('routes/note')
  },
  /status of 412/,
)

test(
  'each message is at its field, and YAML may be indented',
  async () => {
    await load('routes')
    await press('New route')
    const id = dialog.getByLabel('Id', { exact: true })
    for (const wrong of ['my route', 'a/b', 'a:b', '-a', 'a'.repeat(64)]) {
      await id.fill(wrong)
      await choose('Review')
      await shows(alertAt('Id'), 'Id: must have 1 to 63 letters')
      await assert.rejects(first.call('PUT', `/v1/kv/gateway/routes/${encodeURI(wrong)}`, responding('a', 'a')), /bad_key/)
    }
    await id.fill('A_b.c-1')
    await value.fill('\n    path: /indented\n    respnd: {}')
    await choose('Review')
    await shows(alertAt('Value'), /Line 3.*respnd/)
    assert.equal(await dialog.locator('.editor > div').innerText(), '1\n2\n3')
    await inspect('editor with line numbers')
    await value.fill('    path: /indented\n    respond:\n      body: fine\n')
    await choose('Review')
    await choose('Save')
    await shows(result, 'is live')
    assert.equal(await first.get('/indented'), '200 fine')
    await remove('routes/a_b.c-1')

    await load('clusters/catalog')
    await press('Start maintenance')
    await dialog.getByLabel('Reason').fill('Never')
    for (const label of ['Ends after', 'Grace period']) {
      await dialog.getByLabel(label).fill('soon')
      await choose('Start maintenance')
      await shows(alertAt(label), `${label}: `)
      await dialog.getByLabel(label).fill('1m')
    }
    await choose('Cancel')
    assert.deepEqual((await first.call<{ maintenance: [] }>('GET', '/v1/maintenance')).maintenance, [])
  },
  /status of (400|422)/,
)
