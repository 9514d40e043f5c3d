// These tests end canaries and unconfirmed changes. The canaries are manual, so their figures decide nothing.
import assert from 'node:assert/strict'
import { dialog, dismiss, go, inspect, page, press, region, result, row, shows, test } from './browser.js'
import { first, startCanary, third, tryRoute } from './cluster.js'
import { eventually } from './nodes.js'

const canary = region('Canary')
const notice = page.locator('main .notice')
const marked = page.getByRole('article').filter({ has: page.getByText('canary', { exact: true }) })

async function storedBody(): Promise<string> {
  const { entries } = await first.call<{ entries: { value: { respond: { body: string } } }[] }>(
    'GET',
    '/v1/kv?prefix=gateway/routes/offer&timeout=3m',
  )
  return entries.map((entry) => entry.value.respond.body).join()
}

async function submit(label: string, message: string): Promise<void> {
  await dialog.getByLabel('Reason').fill(message)
  await dialog.getByRole('button', { name: label }).press('Enter')
  await shows(result, /Revision \d+ is live on/)
  await dismiss()
}

test('a canary is shown with the figures of both groups', async () => {
  await first.set({ 'routes/offer': { path: '/offer', respond: { body: 'old' } } })
  await go('Overview')
  await shows(region('Nodes'), 'node-3')
  assert.equal(await canary.count(), 0)
  await startCanary({ status: 503, body: 'broken' }, '<b>New</b> offer')
  await shows(canary, /routes\/offer.*token:deploy.*<b>New<\/b> offer.*nodesnode-3Baselinenode-[12], node-[12]/)
  await shows(canary, /Measured for .* manual decision.*Aborted in 5 hours/)
  await eventually(async () => {
    await Promise.all([first.get('/offer'), third.get('/offer')])
    const cells = await row('routes/offer').first().locator('td').allTextContents()
    assert.match(cells.join('|'), /\|[1-9][\d,]* \/ [1-9][\d,]*\|100% \/ 0%\|0% \/ 0%\|.*ms\|.*ms\|worse./)
  })
  await shows(canary.locator('del'), '"old"')
  await shows(canary.locator('ins'), '"broken"')
  await shows(marked, 'node-3')
  assert.equal(await marked.count(), 1)
  await inspect('canary')
})

test('other pages point to the canary, and an explanation mentions it', async () => {
  await go('Routes')
  await shows(notice, /A canary is running.*routes\/offer/)
  await page.getByLabel('URL', { exact: true }).fill('/offer')
  await press('Explain')
  await shows(region('Explain a URL'), /Canary: this node serves the old values.*node-3/)
  await inspect('routes with a canary')
  await page.getByRole('link', { name: 'Show the canary' }).press('Enter')
})

test('a canary is aborted', async () => {
  await press('Promote')
  await shows(dialog, /worse than the baseline for.*routes\/offer/)
  await press('Cancel')
  await press('Abort')
  await submit('Abort', '<i>It fails</i>')
  await shows(notice, /canary of gateway\/routes\/offer was aborted.*<i>It fails<\/i>/)
  assert.equal(await canary.count(), 0)
  assert.equal(await storedBody(), 'old')
  await marked.waitFor({ state: 'detached' })
  await inspect('aborted canary')
})

test(
  'a dialog does not promote a canary that has started after it was opened',
  async () => {
    await startCanary({ body: 'seen' }, 'First try')
    await shows(canary, 'First try')
    await press('Promote')
    await first.call('POST', '/v1/canary/abort?timeout=3m&message=replaced')
    await startCanary({ body: 'new' }, 'Second try')
    await shows(page.locator('.facts'), 'Second try')
    await dialog.getByRole('button', { name: 'Promote' }).press('Enter')
    await shows(dialog.getByRole('alert'), /has ended.*replaced/)
    await press('Cancel')
    assert.equal(await storedBody(), 'old')
  },
  /status of 404/,
)

test('a canary is promoted', async () => {
  await press('Promote')
  await submit('Promote', '')
  await shows(notice, 'was promoted')
  assert.equal(await storedBody(), 'new')
})

test('a canary on all nodes shows its phase and its baseline', async () => {
  await eventually(() => tryRoute({ body: 'later' }, { canary: '100%', canaryPeriod: '5h' }))
  await shows(canary, /BaselineThe 5.* before the change.*Measuring the baseline with the old values; the change applies in 5 hours/)
  await first.call('POST', '/v1/canary/abort?timeout=3m')
  await canary.waitFor({ state: 'detached' })
})

test('a change is confirmed', async () => {
  await go('Clusters')
  await tryRoute({ body: 'kept' }, { confirmWithin: '5h', message: '<b>Risky</b>' })
  await shows(notice, /not confirmed: <b>Risky<\/b>.*routes\/offer.*reverted in 5 hours/)
  await inspect('unconfirmed change')
  await press('Confirm')
  await submit('Confirm', 'It works')
  await notice.filter({ hasText: 'is not confirmed' }).waitFor({ state: 'detached' })
  await go('Overview')
  await shows(notice, /was confirmed.*It works/)
  assert.equal(await storedBody(), 'kept')
})

test('a reverted change is reported for ten minutes', async () => {
  await tryRoute({ body: 'forgotten' }, { confirmWithin: '1s' })
  await shows(notice, 'change of gateway/routes/offer was reverted')
  const realNow = await page.evaluateHandle(() => {
    const { now } = Date
    Date.now = () => now() + 11 * 60_000
    return now
  })
  await notice.filter({ hasText: / was (reverted|promoted)/ }).first().waitFor({ state: 'detached' })
  await realNow.evaluate((now) => void (Date.now = now))
})

test('only the status is polled while nothing runs', async () => {
  // An unrelated revision causes one request, so the test waits for some polls without any.
  await eventually(async () => {
    const asked: string[] = []
    for (let polls = 0; polls < 3; ) {
      const url = (await page.waitForRequest(/v1\/(status|canary|unconfirmed)/)).url()
      if (url.includes('v1/status')) polls++
      else asked.push(url)
    }
    assert.deepEqual(asked, [])
  })
})
