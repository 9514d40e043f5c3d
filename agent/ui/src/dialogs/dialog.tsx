// This file shows one modal dialog at a time, and the result of the last change.
import { ApiError, call, UnknownOutcome, type CallOptions } from '../api'
import { errorMessage, Faults } from '../components/basics'
import { h, onSubmit, redraw, restoreFocus, type Child, type Fields } from '../lib/dom'
import { count, names, revision } from '../lib/format'
import { Poller } from '../lib/poller'
import { live, refresh } from '../live'
import type { Fault, Receipt, Remarks } from '../types'
import { discardDrafts, enterForm, placeFaults, restoreDraft, saveDraft } from './form'

export { MessageField } from './form'

interface Dialog {
  title: string
  /** Identifies the typed text, which returns when a dialog with this name opens again. The default is the title. */
  name?: string
  wide?: boolean
  body(): Child
  /** The main button. If run fails, the dialog stays open and shows the error. */
  action?: { label: string; run(field: Fields): Promise<void> }
  back?(): void
  /** Runs repeatedly while the dialog is open. */
  poll?(signal: AbortSignal): Promise<void>
}

interface State {
  busy?: boolean
  /** The error of the action, unless the fields show it. */
  error?: unknown
  /** An earlier run of the action has had an unknown outcome. */
  mayHaveWritten?: boolean
  /** The fields have text from an earlier time. */
  resumed?: boolean
}

const pollLimitMs = 5000
/** How long the result of a plain success stays. */
const successMs = 10_000

let current: (Dialog & State) | undefined
let poller: Poller | undefined
let opened = 0
let result: Child
let resultTimer = 0
let resultPoller: Poller | undefined
let opener: Element | null = null

const element = () => document.querySelector('dialog')

/** Opens a dialog, or replaces the open one. */
export function openDialog(dialog: Dialog): void {
  const isFirst = !element()?.open
  if (isFirst) opener = document.activeElement
  const hasDraft = enterForm(dialog.name ?? dialog.title, isFirst)
  current = { ...dialog, resumed: isFirst && hasDraft }
  opened++
  poller?.stop()
  poller = dialog.poll && new Poller(dialog.poll, pollLimitMs)
  void poller?.start()
  showResult(undefined)
  restoreDraft()
  element()?.showModal()
  focusHarmlessly()
  element()?.scrollTo(0, 0) // the focused field may be below a long preview
}

/** Puts the focus where a second Enter submits nothing: in a field that must still be filled, in a text area, or on the title. */
function focusHarmlessly(): void {
  const field = element()?.querySelector<HTMLElement>('input:not([type=checkbox]):invalid, textarea')
  const target = field ?? element()?.querySelector('h2')
  target?.focus({ preventScroll: true })
}

let lastClickWasInDialog = false

/** The second click of a double click was aimed at what was there before the first one, which may have opened or closed the dialog. */
function ignoreSecondClick(event: MouseEvent): void {
  const isInDialog = event.target instanceof Element && event.target.closest('dialog') !== null
  if (event.detail < 2) lastClickWasInDialog = isInDialog
  if (event.detail < 2 || !(isInDialog || lastClickWasInDialog)) return
  event.preventDefault()
  event.stopPropagation()
}

document.addEventListener('click', ignoreSecondClick, { capture: true })

/** Closes the dialog and keeps its text, as Escape does. */
export const leaveDialog = (): void => element()?.close()

/** Closes the dialog, and discards its text. Escape keeps the text, because it is easily pressed by mistake. */
function close(): void {
  discardDrafts()
  poller?.stop()
  element()?.close()
}

export const mayWrite = (): boolean => live.status !== undefined && live.status.role !== 'read'

/** Returns a button that leads to a change, or nothing if the token may only read. */
export function writeButton(label: string, onclick: () => void, attributes: Record<string, string> = {}): Child {
  return (
    mayWrite() && (
      <button onclick={onclick} {...attributes}>
        {label}
      </button>
    )
  )
}

/** Shows a message until the user dismisses it. */
export function showResult(message: Child): void {
  clearTimeout(resultTimer)
  resultPoller?.stop()
  result = message
  redraw()
}

/** Keeps the result, and runs check repeatedly while it is shown. check replaces the result once that is no longer true. */
export function watchResult(check: (signal: AbortSignal) => Promise<void>): void {
  clearTimeout(resultTimer)
  resultPoller = new Poller(async (signal) => (document.hidden ? undefined : check(signal)), pollLimitMs)
  void resultPoller.start()
}

/** Returns a click handler that shows the error if open can't load the data for its dialog. */
export const opens = (open: () => Promise<void>) => () =>
  open().catch((error: unknown) => showResult(errorMessage(error)))

/** Closes the dialog after a change, and shows a message until the user dismisses it. */
export function finishWith(message: Child): void {
  close()
  if (opener instanceof HTMLElement) restoreFocus(opener) // an update may have removed it during the change
  refresh()
  showResult(message)
}

/** Closes the dialog after a change, and shows a message with the remarks of the server's response. Without any, it goes by itself. */
export function finish(message: string, { applied, unreachable = applied?.unreachable, notices = [] }: Remarks = {}): void {
  finishWith([
    <p>{message}</p>,
    applied?.missing && <p class="warn">Not yet confirmed by {names(applied.missing)}.</p>,
    unreachable && <p class="warn">Not confirmed by nodes that can’t be reached: {names(unreachable)}.</p>,
    noticeList(notices),
  ])
  if (!applied?.missing && !unreachable && notices.length === 0) resultTimer = setTimeout(() => showResult(undefined), successMs)
}

/** Writes to the store, waits for all nodes, and shows the receipt after a sentence that describes the effect. */
export async function write(method: string, path: string[], options: CallOptions = {}, effect = ''): Promise<void> {
  const receipt = await call<Receipt>(method, path, { ...options, query: { ...options.query, wait: 'all' } })
  finish(`${effect} Revision ${revision(receipt.rev ?? '')} is live ${onNodes(receipt)}.`.trim(), receipt)
}

export const onNodes = ({ applied }: Receipt): string => `on ${applied.nodes} of ${count(applied.of, 'node')}`

export const noticeList = (notices: Fault[]): Child =>
  notices.length > 0 && (
    <div class="notice warn">
      <Faults faults={notices} />
    </div>
  )

function submit(field: Fields): void {
  const action = current?.action
  if (action) void runInDialog(() => action.run(field))
}

/** Runs a step of the open dialog, unless one is running. If it fails, the dialog shows the error. */
export async function runInDialog(step: () => Promise<void>): Promise<void> {
  const dialog = current
  if (!dialog || dialog.busy) return
  dialog.busy = true
  dialog.error = undefined
  placeFaults(undefined)
  redraw()
  const error = await step().catch((error: unknown) => error)
  dialog.busy = false
  dialog.mayHaveWritten ||= error instanceof UnknownOutcome
  if (error && !element()?.open) showResult(errorMessage(error))
  else if (!placeFaults(error)) dialog.error = error
  redraw()
  if (!error && dialog === current && element()?.open) focusHarmlessly() // it now shows a warning
}

function stayOpenIfBusy(event: Event): void {
  if (current?.busy) event.preventDefault()
}

function stopPollingIfClosed(): void {
  if (!element()?.open) poller?.stop()
}

export const isConflict = (error: unknown): boolean => error instanceof ApiError && error.status === 412

function conflictAdvice({ error, mayHaveWritten, back }: Dialog & State): string | undefined {
  if (!isConflict(error)) return undefined
  const cause = mayHaveWritten
    ? 'This has changed in the meantime, perhaps by your earlier attempt. Nothing more was written.'
    : 'Someone else has changed this in the meantime. Nothing was written.'
  return `${cause} ${back ? 'Go back to your text, and review it again.' : 'Cancel, and start again from the current state.'}`
}

export function dialogView(): Child {
  return (
    <dialog class={current?.wide && 'wide'} aria-label={current?.title} oncancel={stayOpenIfBusy} onclose={stopPollingIfClosed}>
      {current && (
        <form key={String(opened)} class="stack" onsubmit={onSubmit(submit)} oninput={saveDraft}>
          <h2 tabindex="-1">{current.title}</h2>
          {current.resumed && <p class="muted">This is the text that you typed earlier. Cancel discards it.</p>}
          {current.body()}
          {errorMessage(current.error ?? poller?.error, conflictAdvice(current))}
          <footer class="row">
            <button type="button" disabled={current.busy} onclick={close}>
              {current.poll ? 'Close' : 'Cancel'}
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
