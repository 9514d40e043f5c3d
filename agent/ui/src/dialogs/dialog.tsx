// This file shows one modal dialog at a time, and the result of the last change.
import { ApiError, call, type CallOptions } from '../api'
import { errorMessage, Faults } from '../components/basics'
import { h, onSubmit, redraw, restoreFocus, type Child, type Fields } from '../lib/dom'
import { count, names, revision } from '../lib/format'
import { refresh } from '../live'
import type { Fault, Receipt } from '../types'

interface Dialog {
  title: string
  wide?: boolean
  body(): Child
  /** The main button. If run fails, the dialog stays open and shows the error. */
  action?: { label: string; run(field: Fields): Promise<void> }
  back?(): void
}

let current: (Dialog & { busy?: boolean; error?: unknown }) | undefined
let opened = 0
let result: Child
let opener: Element | null = null

const element = () => document.querySelector('dialog')

/** Opens a dialog, or replaces the open one. */
export function openDialog(dialog: Dialog): void {
  if (!element()?.open) opener = document.activeElement
  current = { ...dialog }
  opened++
  showResult(undefined)
  element()?.showModal()
  element()?.querySelector<HTMLElement>('input, textarea, footer button')?.focus()
  element()?.scrollTo(0, 0) // the focused field may be below a long preview
}

/** Shows a message until the user dismisses it. */
export function showResult(message: Child): void {
  result = message
  redraw()
}

/** Returns a click handler that shows the error if open can't load the data for its dialog. */
export const opens = (open: () => Promise<void>) => () =>
  open().catch((error: unknown) => showResult(errorMessage(error)))

/** Closes the dialog after a change. missing names the nodes that have not confirmed the change. */
export function finish(message: string, missing: string[] = [], notices: Fault[] = []): void {
  element()?.close()
  if (opener instanceof HTMLElement) restoreFocus(opener) // an update may have removed it during the change
  refresh()
  showResult([
    <p>{message}</p>,
    missing.length > 0 && <p class="warn">Not confirmed by {names(missing)}.</p>,
    noticeList(notices),
  ])
}

/** Writes to the store, waits for all nodes, and shows the receipt. */
export async function write(method: string, path: string[], options: CallOptions = {}): Promise<void> {
  const {
    rev = '',
    applied,
    notices,
  } = await call<Receipt>(method, path, { ...options, query: { ...options.query, wait: 'all' } })
  finish(
    `Revision ${revision(rev)} is live on ${applied.nodes} of ${count(applied.of, 'node')}.`,
    applied.missing,
    notices,
  )
}

export const noticeList = (notices: Fault[]): Child =>
  notices.length > 0 && (
    <div class="notice warn">
      <Faults faults={notices} />
    </div>
  )

export const MessageField = () => (
  <label>
    Reason, for the history <input name="message" maxlength="250" autocomplete="off" />
  </label>
)

async function submit(field: Fields): Promise<void> {
  const dialog = current
  if (!dialog?.action || dialog.busy) return
  dialog.busy = true
  dialog.error = undefined
  redraw()
  dialog.error = await dialog.action.run(field).catch((error: unknown) => error)
  dialog.busy = false
  if (dialog.error && !element()?.open) result = errorMessage(dialog.error)
  redraw()
}

function stayOpenIfBusy(event: Event): void {
  if (current?.busy) event.preventDefault()
}

const conflictAdvice =
  'Someone else has changed this in the meantime. Nothing was written. Cancel, and start again from the current state.'

export function dialogView(): Child {
  const conflict = current?.error instanceof ApiError && current.error.status === 412
  return (
    <dialog class={current?.wide && 'wide'} aria-label={current?.title} oncancel={stayOpenIfBusy}>
      {current && (
        <form key={String(opened)} class="stack" onsubmit={onSubmit(submit)}>
          <h2>{current.title}</h2>
          {current.body()}
          {errorMessage(current.error, conflict ? conflictAdvice : undefined)}
          <footer class="row">
            <button type="button" disabled={current.busy} onclick={() => element()?.close()}>
              Cancel
            </button>
            {current.back && (
              <button type="button" disabled={current.busy} onclick={current.back}>
                Back
              </button>
            )}
            {current.action && (
              <button class="primary" aria-disabled={current.busy && 'true'}>
                {current.action.label}
              </button>
            )}
          </footer>
        </form>
      )}
    </dialog>
  )
}

export function resultView(): Child {
  return (
    <div role="status">
      {result && (
        <div class="card toast">
          <div class="stack">{result}</div>
          <button onclick={() => showResult(undefined)}>Dismiss</button>
        </div>
      )}
    </div>
  )
}
