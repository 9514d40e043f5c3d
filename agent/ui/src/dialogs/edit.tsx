// Each edit is first tried as a dry run, and shown for review. It is written only if the key has not changed since
// the review.
import { ApiError, call, getEntry } from '../api'
import { href } from '../components/basics'
import { changesView } from '../components/changes'
import { h, type Child, type Fields } from '../lib/dom'
import { names, revision, valueText } from '../lib/format'
import { live } from '../live'
import type { Cluster, Entry, KeyChange, Receipt } from '../types'
import { finish, isConflict, openDialog, opens, write, writeButton } from './dialog'
import { Field, MessageField, valueField } from './form'
import { remarksView, tryWrite } from './openings'

type Kind = 'route' | 'cluster'

/** Returns a value to begin with. A route has a host and a path that the token may claim. */
function example(kind: Kind): string {
  if (kind === 'cluster') return 'destinations:\n  a:\n    address: http://127.0.0.1:9001'
  const host = live.status?.hosts?.[0]
  const path = live.status?.paths?.[0]?.replace(/\/\*\*$/, '/{**rest}') ?? '/shop/{**rest}'
  return `${host ? `hosts: ["${host}"]\n` : ''}path: ${path}\nbackends:\n  - http://127.0.0.1:9001`
}

const primary = { class: 'primary' }

export const historyLink = (key: string): Child => (
  <a class="button" href={href('history', key)}>
    History
  </a>
)

/** Returns the buttons that edit and delete a stored key, and a link to its history. */
export function entryActions({ key }: Entry): Child {
  return [
    historyLink(key),
    writeButton('Delete', opens(async () => review(key, await readAgain(key)))),
    writeButton('Edit', opens(async () => edit(await readAgain(key))), primary),
  ]
}

async function readAgain(key: string): Promise<Entry> {
  const entry = await getEntry(key)
  if (!entry) throw new Error(`${key} no longer exists.`)
  return entry
}

/** The API would answer a wrong id with the rule for all keys, which allows more. */
const idPattern = /^[a-z0-9]([a-z0-9._-]{0,61}[a-z0-9])?$/i
const idRule = 'must have 1 to 63 letters, digits, dots, hyphens and underscores, with a letter or digit at both ends'

const idError = (problem: string) => new ApiError(problem, 400, [{ field: 'id', problem }])

/** Returns the ids that the token may use, such as shop-*. The id * stands for all. */
function ownIds(kind: Kind): string[] {
  const all = `gateway/${kind}s/`
  return (live.status?.prefixes ?? ['*']).flatMap((prefix) => {
    const start = prefix.endsWith('*') ? prefix.slice(0, -1) : prefix.replace(/\/?$/, '/')
    if (all.startsWith(start)) return '*'
    return prefix.startsWith(all) ? prefix.slice(all.length) : []
  })
}

const ownIdsRule = (kind: Kind): string => `your token may only use ${names(ownIds(kind), undefined, 10) || `keys other than ${kind}s`}`

const mayUse = (kind: Kind, id: string): boolean => ownIds(kind).some((own) => (own.endsWith('*') ? id.startsWith(own.slice(0, -1)) : id === own))

async function reviewNew(kind: Kind, id: string, text: string, back: () => void): Promise<void> {
  const key = `gateway/${kind}s/${id.toLowerCase()}`
  if (!idPattern.test(id)) throw idError(idRule)
  if (!mayUse(kind, id.toLowerCase())) throw idError(ownIdsRule(kind))
  if (await getEntry(key)) throw idError(`this ${kind} exists already; choose another id, or edit it`)
  await review(key, undefined, text, { back })
}

export function createSimpleRoute(id: string, path: string, backend: string): Promise<void> {
  const text = valueText({ value: { path, backends: [backend] } })
  return reviewNew('route', id, text, () => create('route', id, text))
}

export const createButton = (kind: Kind): Child => writeButton(`New ${kind}`, () => create(kind, '', example(kind)), primary)

function create(kind: Kind, id: string, text: string): void {
  const run = (field: Fields): Promise<void> => reviewNew(kind, field('id'), field('value'), () => create(kind, id, text))
  openDialog({
    title: `New ${kind}`,
    name: `New ${kind} ${id}`,
    wide: true,
    body: () => [
      <Field label="Id" name="id">
        <input name="id" value={id} autocomplete="off" required />
      </Field>,
      !ownIds(kind).includes('*') && <small>For the id, {ownIdsRule(kind)}.</small>,
      valueField(text),
    ],
    action: { label: 'Review', run },
  })
}

function edit(entry: Entry): void {
  const run = (field: Fields) => reviewText(entry.key, field('rev'), field('value'), () => edit(entry))
  // As a field, the revision stays with the typed text when the editor is opened again.
  const body = (): Child => [<input type="hidden" name="rev" value={entry.modRev} />, valueField(valueText(entry))]
  openDialog({ title: `Edit ${entry.key}`, wide: true, body, action: { label: 'Review', run } })
}

/** Returns the button that edits a cluster without a stored key. */
export function editClusterButton({ id, source }: Cluster): Child {
  const [route = '', purpose] = id.split(':') // such as shop:forwardAuth, whose settings are in the route
  async function open(): Promise<void> {
    if (!purpose) return editSettings(id, source)
    const entry = await getEntry(`gateway/routes/${route}`)
    if (!entry) throw new Error(`This cluster is a part of the route ${route}, which comes from a file. Change it there.`)
    edit(entry)
  }
  return writeButton('Edit', opens(open), primary)
}

const destinationNotes: Record<string, string> = {
  announced: 'The destinations remain the announced instances.',
  operator: 'The destinations remain the backends of the route with this id.',
  static: 'If a file defines this cluster, the stored key takes its place.',
}

function editSettings(id: string, source: string): void {
  const key = `gateway/clusters/${id}`
  async function run(field: Fields): Promise<void> {
    await reviewText(key, '', await withFileValue(key, field('value')), () => editSettings(id, source))
  }
  const body = (): Child => [
    <p>
      Write the settings to change, such as <code>{'health: {active: {path: /up}}'}</code>. {destinationNotes[source]}
    </p>,
    valueField(''),
  ]
  openDialog({ title: `Edit ${key}`, name: `Settings of ${key}`, wide: true, body, action: { label: 'Review', run } })
}

/** Merges text into the value that a file has for a key, if there is one. Otherwise the new key would drop its other fields. */
async function withFileValue(key: string, text: string): Promise<string> {
  try {
    return valueText(await call<Entry>('PATCH', ['kv', ...key.split('/')], { body: text, headers: contentType(text), query: { dryRun: 1 } }))
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return text
    throw error
  }
}

function contentType(text = ''): Record<string, string> {
  const isJson = /^\s*\{\s*"/.test(text) // YAML can begin with a brace too
  return { 'Content-Type': isJson ? 'application/json' : 'application/yaml' }
}

/** Reviews typed text against the key's present value. seenRev is the revision with which the user has begun, or "". */
async function reviewText(key: string, seenRev: string, text: string, back: () => void): Promise<void> {
  const present = await getEntry(key)
  await review(key, present, text, { back, overtaken: (present?.modRev ?? '') !== seenRev })
}

interface Editor {
  back?(): void
  /** The key has changed since the editor was opened. */
  overtaken?: boolean
}

/** Checks a change, and asks for confirmation. Without before, the key must be new. Without body, it is deleted. */
export async function review(key: string, before?: Entry, body?: string, { back, overtaken }: Editor = {}): Promise<void> {
  const deletes = body === undefined
  const method = deletes ? 'DELETE' : 'PUT'
  const path = ['kv', ...key.split('/')]
  const condition: Record<string, string> = before ? { 'If-Match': `"${before.modRev}"` } : { 'If-None-Match': '*' }
  const headers = { ...condition, ...contentType(body) }
  const [trial, opened] = await tryWrite((accept) => call<Receipt & Entry>(method, path, { body, headers, query: { dryRun: 1, accept } }))
  const change: KeyChange = deletes
    ? { key, change: 'delete', before }
    : { key: trial.key, change: before ? 'update' : 'create', before, after: trial }
  /** Ends the dialog if the key is as the change would leave it, for example after a write whose response was lost. */
  function finishIfDone(present?: Entry): boolean {
    const isDone = valueText(present) === valueText(change.after)
    if (isDone) finish(present ? `This value is stored already, in revision ${revision(present.modRev)}.` : `${key} is deleted already.`)
    return isDone
  }
  async function run(field: Fields): Promise<void> {
    try {
      await write(method, path, { body, headers, query: { message: field('message'), accept: field('accept') } })
    } catch (error) {
      if (!isConflict(error) || !finishIfDone(await getEntry(key))) throw error
    }
  }
  if (finishIfDone(before)) return
  const changes = changesView([change])
  const remarks = await remarksView(trial, opened, [change])
  const warning = 'Someone else has changed this since you began. “Before” is the present state, and your text replaces it.'
  openDialog({
    title: 'Review the change',
    name: `${method} ${key}`,
    wide: true,
    body: () => [overtaken && <p class="notice warn">{warning}</p>, changes(), remarks, <MessageField />],
    action: { label: deletes ? 'Delete' : 'Save', run },
    back,
  })
}
