// This file starts the browser, and contains the checks that all tests share.
import axe from 'axe-core'
import assert from 'node:assert/strict'
import { test as nodeTest } from 'node:test'
import { chromium, type Locator } from 'playwright-core'
import { atEnd, eventually, patience } from './nodes.js'

const screenshots = process.env.GRAPEVINE_SCREENSHOTS
const nodeIP = process.env.NODE_IP ?? '127.0.0.1'
export const desktop = { width: 1280, height: 720 }
export const phone = { width: 390, height: 844 }

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  timeout: patience,
  args: [`--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE ${nodeIP}`, '--font-render-hinting=none', '--disable-gpu'],
})
atEnd(() => browser.close())

export const page = await browser.newPage({
  viewport: desktop,
  deviceScaleFactor: screenshots ? 1.5 : 1,
  ignoreHTTPSErrors: true,
})
page.setDefaultTimeout(patience)

const errors: string[] = []
page.on('pageerror', (error) => errors.push(String(error.stack)))
page.on(
  'console',
  (message) => message.type() === 'error' && errors.push(`${message.text()} ${message.location().url}`),
)

let failed = false

/**
 * Adds a test that fails on any console error. The browser also logs each refused request as an error, so a test that
 * causes one on purpose describes it in expected. The tests share their state, so the first failure skips the rest.
 */
export function test(name: string, run: () => Promise<void>, expected?: RegExp): void {
  void nodeTest(name, async (t) => {
    if (failed) return t.skip()
    try {
      await run()
      assert.deepEqual(
        errors.splice(0).filter((error) => !expected?.test(error)),
        [],
      )
    } catch (error) {
      failed = true
      t.diagnostic([...errors, await page.locator('body').innerText()].join('\n'))
      throw error
    }
  })
}

export const dialog = page.getByRole('dialog')
export const result = page.getByRole('status').locator('.toast')
export const region = (name: string): Locator => page.getByRole('region', { name, exact: true })
export const row = (text: string | RegExp): Locator => page.locator('tbody tr', { hasText: text })

/** The tests use the keyboard, because a click can miss a button that an update moves at the same moment. */
export const press = (name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).last().press('Enter')

/** Presses a button of the dialog. */
export const choose = (name: string): Promise<void> => dialog.getByRole('button', { name, exact: true }).press('Enter')

/** Dismisses the result, unless it has gone by itself. */
export const dismiss = (): Promise<void> => page.evaluate(() => document.querySelector<HTMLElement>('.toast button')?.click())

/** Waits until the element contains the text. */
export const shows = (element: Locator, text: string | RegExp): Promise<void> =>
  element.filter({ hasText: text }).first().waitFor()

/** Follows links by their names. */
export async function go(...links: string[]): Promise<void> {
  for (const name of links) {
    await page.getByRole('link', { name, exact: true }).first().press('Enter')
    await shows(page.locator('h1'), name)
  }
}

/** Checks the accessibility and the width of the page: dark on a phone, and light on a desktop. */
export async function inspect(name: string): Promise<void> {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe.source)
  for (const [viewport, colorScheme] of [
    [phone, 'dark'],
    [desktop, 'light'],
  ] as const) {
    await page.setViewportSize(viewport)
    await page.emulateMedia({ colorScheme })
    // The page keeps updating, so axe may examine an element that has just moved. A real violation stays.
    await eventually(async () => assert.deepEqual(await violations(), [], `${name}, ${colorScheme}`))
    const cutOff = await page
      .locator('html, .card, dialog')
      .evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.ariaLabel))
    assert.deepEqual(cutOff, [], `${name} is too wide for ${viewport.width} px`)
    assert.deepEqual(await page.evaluate(brokenPorts), [], `${name} at ${viewport.width} px`)
  }
}

/** Runs in the page, and returns the texts in lists that continue on another line within a port. */
function brokenPorts(): string[] {
  const nodes = Array.from(document.querySelectorAll('.list *, .problems *')).flatMap((e) => Array.from(e.childNodes))
  return nodes.flatMap((node) =>
    [...(node.nodeValue ?? '').matchAll(/:\d+/g)].flatMap((port) => {
      const range = new Range()
      range.setStart(node, port.index)
      range.setEnd(node, port.index + port[0].length)
      return range.getClientRects().length > 1 ? port.input : []
    }),
  )
}

async function violations(): Promise<string[]> {
  const found = await page.evaluate<axe.Result[]>(
    `axe.run({ resultTypes: ['violations'], preload: false }).then((r) => r.violations)`,
  )
  return found.flatMap((v) => v.nodes.map((node) => `${v.id}: ${node.html}: ${node.failureSummary}`))
}

/** Saves a picture for the documentation, if make screenshots runs the tests. It first lets the charts fill. */
export async function screenshot(name: string, colorScheme: 'light' | 'dark'): Promise<void> {
  if (!screenshots) return
  const points = (await page.locator('.chart').count()) > 0 ? 20 : 0
  for (let i = 0; i < points; i++) await page.waitForResponse(/v1\/stats/)
  await page.emulateMedia({ colorScheme })
  await page.mouse.move(0, 0)
  await page.evaluate(() => scrollTo(0, 0))
  await page.screenshot({ path: `${screenshots}/dashboard-${name}.png`, fullPage: true })
}

/** Waits until the overview shows a problem without scrolling. */
export async function firstScreenNames(name: string, problem: RegExp): Promise<void> {
  const item = region('Needs attention').locator('li', { hasText: problem }).first()
  for (const viewport of [phone, desktop]) {
    await page.setViewportSize(viewport)
    await eventually(async () => {
      const box = await item.boundingBox()
      assert.ok(box && box.y + box.height <= viewport.height, `${name} needs scrolling at ${viewport.width} px`)
    })
    if (process.env.GRAPEVINE_SITUATIONS)
      await page.screenshot({ path: `${process.env.GRAPEVINE_SITUATIONS}/${name}-${viewport.width}.png` })
  }
}

export const namesNothing = (): Promise<void> => shows(region('Needs attention'), 'have no problems')
