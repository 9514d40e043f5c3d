// This file contains the fields of dialogs. It keeps what the user has typed, and shows each fault at its field.
import { ApiError } from '../api'
import { Faults } from '../components/basics'
import { h, redraw, type Child } from '../lib/dom'
import type { Fault } from '../types'

type Control = HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement

/** The typed text, by the name of the form and of the field. */
const drafts = new Map<string, Map<string, string>>()
/** The forms that have been shown since the dialog opened. The last one is the current one. */
let visited: string[] = []
let faultsByField = new Map<string, Fault[]>()

/** A checkbox is left out, because it accepts a risk only once. */
const controls = (): Control[] => Array.from(document.querySelectorAll<Control>('dialog [name]:not([type=checkbox])'))

const draft = () => drafts.get(visited.at(-1) ?? '')

/** Makes a form the current one, and reports whether it has a draft. isFirst is true if no dialog was open. */
export function enterForm(name: string, isFirst: boolean): boolean {
  visited = isFirst ? [name] : [...visited, name]
  faultsByField.clear()
  if (isFirst) discardReasons()
  return drafts.has(name)
}

/** A reason belongs to the change that was under review when it was typed. */
function discardReasons(): void {
  for (const [name, fields] of drafts) {
    fields.delete('message')
    if (fields.size === 0) drafts.delete(name)
  }
}

export function saveDraft(): void {
  drafts.set(visited.at(-1) ?? '', new Map(controls().map((c) => [c.name, c.value])))
  redraw()
}

export function restoreDraft(): void {
  for (const control of controls()) control.value = draft()?.get(control.name) ?? control.value
}

/** Removes the drafts of the current form, and of those that have led to it. */
export const discardDrafts = (): void => visited.forEach((name) => drafts.delete(name))

/** Shows the faults of an error at their fields. It returns false, and shows none, unless each has a field. */
export function placeFaults(error: unknown): boolean {
  const names = controls().map((c) => c.name)
  const faults = faultsOf(error)
  faultsByField = new Map()
  for (const fault of faults) {
    // A form with the field value sends it as a whole document, to which all faults with a key belong.
    const name = [fault.key && 'value', fault.field, 'value'].find((each) => each && names.includes(each))
    if (!name) {
      faultsByField.clear()
      return false
    }
    faultsByField.set(name, [...(faultsByField.get(name) ?? []), fault])
  }
  controls().find((c) => faultsByField.has(c.name))?.focus()
  return faults.length > 0
}

function faultsOf(error: unknown): Fault[] {
  if (!(error instanceof ApiError)) return []
  if (error.faults.length > 0) return error.faults
  // The API begins the text for a wrong parameter with its name, and perhaps its value.
  const [, field, problem] = /^(\w+)(?: ".*?")?: (.+)/s.exec(error.message) ?? []
  return error.status === 400 && problem ? [{ field, problem }] : []
}

/** Shows a labelled control that has the given name, and the faults of its text. */
export function Field(p: { label: string; name: string; children: Child }) {
  const problems = faultsByField.get(p.name)?.map((f) => <p>{`${p.label}: ${f.problem}`}</p>)
  return (
    <div class="field">
      <label>
        {p.label} {p.children}
      </label>
      {alert(problems)}
    </div>
  )
}

const alert = (content: Child): Child =>
  content && (
    <div class="notice bad" role="alert">
      {content}
    </div>
  )

export const MessageField = () => (
  <Field label="Reason, for the history" name="message">
    <input name="message" maxlength="250" autocomplete="off" />
  </Field>
)

/** Returns the field for a key's value. The text area has a row for each line, so that it scrolls with the numbers. */
export function valueField(initial: string): Child {
  const lines = (draft()?.get('value') ?? initial).split('\n')
  const faults = faultsByField.get('value')
  return (
    <div class="field">
      <label for="value">Value, as JSON or YAML</label>
      <div class="editor">
        <div aria-hidden="true">{lines.map((_, i) => i + 1).join('\n')}</div>
        <textarea id="value" name="value" rows={Math.max(14, lines.length + 1)} wrap="off" spellcheck="false" required>
          {initial}
        </textarea>
      </div>
      {alert(faults && <Faults faults={faults} />)}
    </div>
  )
}
